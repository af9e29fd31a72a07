//! Enums whose variant is named by a member of their object.

use crate::reader::from_str;
use crate::writer::to_string;
use serde::Deserializer;
use serde::de::value::{EnumAccessDeserializer, MapAccessDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, EnumAccess, Error, IgnoredAny, MapAccess, VariantAccess, Visitor};
use serde_json::Value;
use std::fmt;
use std::marker::PhantomData;

/// Implements `Deserialize` for an enum with `#[serde(tag = …)]`.
///
/// The derived code copies the whole object before it looks at the tag, and compiles all types in it again to read that copy. This reads
/// it directly if the tag is the first member, where serde writes it. A second tag is an unknown member.
///
/// The enum has two attributes in this order: `#[derive(Serialize, …)]`, and `#[serde(tag = "…", …)]` with at least one more option.
#[macro_export]
macro_rules! tagged {
    ($(#[doc = $doc:literal])* #[derive $traits:tt] #[serde(tag = $tag:literal, $($options:tt)*)] $public:vis enum $name:ident $variants:tt) => {
        $(#[doc = $doc])*
        #[derive $traits]
        #[serde(tag = $tag, $($options)*)]
        $public enum $name $variants

        const _: () = {
            type Remote = $name;

            #[derive(serde::Deserialize)]
            #[serde(remote = "Remote", $($options)*)]
            enum Variants $variants

            impl $crate::tagged::Tagged for $name {
                const TAG: &'static str = $tag;

                fn variant<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    Variants::deserialize(deserializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    deserializer.deserialize_map($crate::tagged::Object(std::marker::PhantomData))
                }
            }
        };
    };
}

pub trait Tagged: DeserializeOwned {
    const TAG: &'static str;

    /// Reads it as an externally tagged enum.
    fn variant<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
}

pub struct Object<T>(pub PhantomData<T>);

impl<'de, T: Tagged> Visitor<'de> for Object<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with `{}`", T::TAG)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<T, A::Error> {
        match reordered(T::TAG, &mut members)? {
            None => T::variant(EnumAccessDeserializer::new(AfterTag(members))),
            Some(object) => from_str(&object).map_err(Error::custom),
        }
    }
}

/// Reads the first key. Unless that is the tag, returns all of the object with the tag first.
fn reordered<'de, A: MapAccess<'de>>(tag: &'static str, members: &mut A) -> Result<Option<String>, A::Error> {
    let (mut name, mut others) = (None, String::new());
    while let Some(key) = members.next_key::<String>()? {
        if key == tag && others.is_empty() {
            return Ok(None);
        }
        let value = to_string(&members.next_value::<Value>()?);
        if key == tag && name.is_none() {
            name = Some(value);
        } else {
            others += &format!(",{}:{value}", to_string(&key));
        }
    }
    let name = name.ok_or_else(|| A::Error::missing_field(tag))?;
    Ok(Some(format!("{{\"{tag}\":{name}{others}}}")))
}

/// The members of an object, from the value of its tag on.
struct AfterTag<A>(A);

impl<'de, A: MapAccess<'de>> EnumAccess<'de> for AfterTag<A> {
    type Error = A::Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(mut self, seed: V) -> Result<(V::Value, Self), A::Error> {
        Ok((self.0.next_value_seed(seed)?, self))
    }
}

impl<'de, A: MapAccess<'de>> VariantAccess<'de> for AfterTag<A> {
    type Error = A::Error;

    fn unit_variant(mut self) -> Result<(), A::Error> {
        while let Some((IgnoredAny, IgnoredAny)) = self.0.next_entry()? {}
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, A::Error> {
        seed.deserialize(MapAccessDeserializer::new(self.0))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value, A::Error> {
        unreachable!("serde refuses a tag for an enum with tuples")
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_map(self.0)
    }
}

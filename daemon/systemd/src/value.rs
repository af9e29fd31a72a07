//! Converts property values to D-Bus variants and back.

use drover_core::model::time::Timestamp;
use drover_core::node::unit::PropertyValue;
use std::collections::HashMap;
use zbus::{OwnedVariant, Variant};

/// Flag for recursive bind mounts (mount(2)).
const MS_REC: u64 = 16384;

/// Converts a property value. The signature of the variant is documented at each [`PropertyValue`].
pub(crate) fn to_variant(value: &PropertyValue) -> Variant<'_> {
    match value {
        PropertyValue::Bool(value) => Variant::from(*value),
        PropertyValue::I32(value) => Variant::from(*value),
        PropertyValue::U32(value) => Variant::from(*value),
        PropertyValue::U64(value) => Variant::from(*value),
        PropertyValue::Text(value) => Variant::from(value.as_str()),
        PropertyValue::Texts(values) => Variant::from(values.iter().map(String::as_str).collect::<Vec<_>>()),
        PropertyValue::Files(paths) => {
            Variant::from(paths.iter().map(|path| (path.clone(), false)).collect::<Vec<(String, bool)>>())
        }
        PropertyValue::Binds(binds) => {
            // systemd assembles the unit's root below /run. A recursive mount would contain a copy of that.
            let flags = |from: &str| if from == "/run" { 0 } else { MS_REC };
            let bind = |(from, to, optional): &(String, String, bool)| (from.clone(), to.clone(), *optional, flags(from));
            Variant::from(binds.iter().map(bind).collect::<Vec<(String, String, bool, u64)>>())
        }
        PropertyValue::Pairs(pairs) => Variant::from(pairs.clone()),
        PropertyValue::Links(links) => {
            // There are no flags yet.
            Variant::from(links.iter().map(|(to, link)| (to.clone(), link.clone(), 0)).collect::<Vec<(String, String, u64)>>())
        }
        PropertyValue::ByteTexts(values) => Variant::from(values.clone()),
        PropertyValue::Filter(allow, names) => Variant::from((*allow, names.clone())),
        PropertyValue::Exits(codes, signals) => Variant::from((codes.clone(), signals.clone())),
        // The two flags mean: not a triggering condition; negated.
        PropertyValue::Unless(kind, parameter) => Variant::from(vec![(*kind, false, true, parameter.clone())]),
        // The flag means that failures count as success.
        PropertyValue::Exec { path, argv } => Variant::from(vec![(path.clone(), argv.clone(), false)]),
    }
}

/// Converts the properties of a unit.
pub(crate) fn variants(properties: &[(String, PropertyValue)]) -> Vec<(&str, Variant<'_>)> {
    properties.iter().map(|(name, value)| (name.as_str(), to_variant(value))).collect()
}

/// Properties in the format of `GetAll` and `PropertiesChanged`.
pub(crate) type Properties = HashMap<String, OwnedVariant>;

pub(crate) fn text<'a>(properties: &'a Properties, name: &str) -> Option<&'a str> {
    match &**properties.get(name)? {
        Variant::Str(text) => Some(text.as_str()),
        _ => None,
    }
}

pub(crate) fn i32(properties: &Properties, name: &str) -> Option<i32> {
    match &**properties.get(name)? {
        Variant::I32(number) => Some(*number),
        _ => None,
    }
}

pub(crate) fn u32(properties: &Properties, name: &str) -> Option<u32> {
    match &**properties.get(name)? {
        Variant::U32(number) => Some(*number),
        _ => None,
    }
}

pub(crate) fn u64(properties: &Properties, name: &str) -> Option<u64> {
    match &**properties.get(name)? {
        Variant::U64(number) => Some(*number),
        _ => None,
    }
}

/// A time, in microseconds since 1970; 0 means that it is not set.
pub(crate) fn time(properties: &Properties, name: &str) -> Option<Timestamp> {
    let millis = u64(properties, name).filter(|micros| *micros > 0)? / 1000;
    i64::try_from(millis).ok().map(Timestamp)
}

/// `InvocationID`: an `ay` with sixteen bytes or none, converted to hexadecimal.
pub(crate) fn invocation(properties: &Properties) -> Option<Option<String>> {
    let Variant::Array(bytes) = &**properties.get("InvocationID")? else { return None };
    let hex: String = bytes.iter().filter_map(|byte| u8::try_from(byte).ok()).map(|byte| format!("{byte:02x}")).collect();
    Some(Some(hex).filter(|hex| !hex.is_empty()))
}

/// `Job`: a `(uo)` whose number is 0 if there is no job.
pub(crate) fn has_job(properties: &Properties) -> Option<bool> {
    let Variant::Structure(job) = &**properties.get("Job")? else { return None };
    match job.fields().first()? {
        Variant::U32(number) => Some(*number != 0),
        _ => None,
    }
}

/// The value of one of the `LogExtraFields`, which are an `aay`.
pub(crate) fn journal_field(properties: &Properties, name: &str) -> Option<String> {
    let Variant::Array(fields) = &**properties.get("LogExtraFields")? else { return None };
    fields.iter().find_map(|field| {
        let Variant::Array(bytes) = field else { return None };
        let bytes: Vec<u8> = bytes.iter().filter_map(|byte| u8::try_from(byte).ok()).collect();
        let text = String::from_utf8(bytes).ok()?;
        let (found, value) = text.split_once('=')?;
        (found == name).then(|| value.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_signatures_of_systemd() {
        let texts = || vec!["a".to_owned()];
        for (value, signature) in [
            (PropertyValue::Bool(true), "b"),
            (PropertyValue::I32(1), "i"),
            (PropertyValue::U32(1), "u"),
            (PropertyValue::U64(1), "t"),
            (PropertyValue::Text("a".into()), "s"),
            (PropertyValue::Texts(texts()), "as"),
            (PropertyValue::Texts(vec![]), "as"),
            (PropertyValue::Files(texts()), "a(sb)"),
            (PropertyValue::Binds(vec![("/a".into(), "/b".into(), true)]), "a(ssbt)"),
            (PropertyValue::Pairs(vec![("a".into(), "/b".into())]), "a(ss)"),
            (PropertyValue::Links(vec![("a".into(), "b/c".into())]), "a(sst)"),
            (PropertyValue::ByteTexts(vec![b"A=b".to_vec()]), "aay"),
            (PropertyValue::Filter(true, texts()), "(bas)"),
            (PropertyValue::Exits(vec![1], vec![]), "(aiai)"),
            (PropertyValue::Unless("ConditionPathExists", "/x".into()), "a(sbbs)"),
            (PropertyValue::Exec { path: "/x".into(), argv: texts() }, "a(sasb)"),
        ] {
            assert_eq!(to_variant(&value).value_signature().to_string(), signature, "{value:?}");
        }
    }

    #[test]
    fn properties_are_read() {
        let properties: Properties = [
            ("InvocationID", Variant::from(vec![0x0au8, 0xff])),
            ("Job", Variant::from((7u32, zbus::ObjectPath::from_static_str_unchecked("/x")))),
            ("LogExtraFields", Variant::from(vec![b"A=b=c".to_vec(), b"DROVER_TASK=t".to_vec()])),
            ("ExecMainStatus", Variant::from(7)),
            ("ActiveState", Variant::from("active")),
            ("ExecMainExitTimestamp", Variant::from(1_704_103_200_005_999_u64)),
            ("ExecMainStartTimestamp", Variant::from(0_u64)),
        ]
        .map(|(name, value)| (name.to_owned(), OwnedVariant::try_from(value).unwrap()))
        .into();
        assert_eq!(invocation(&properties), Some(Some("0aff".into())));
        assert_eq!(has_job(&properties), Some(true));
        assert_eq!(journal_field(&properties, "DROVER_TASK").as_deref(), Some("t"));
        assert_eq!(journal_field(&properties, "A").as_deref(), Some("b=c"));
        assert_eq!(i32(&properties, "ExecMainStatus"), Some(7));
        assert_eq!(text(&properties, "ActiveState"), Some("active"));
        assert_eq!(text(&properties, "SubState"), None);
        assert_eq!(time(&properties, "ExecMainExitTimestamp"), Some(Timestamp(1_704_103_200_005)));
        assert_eq!(time(&properties, "ExecMainStartTimestamp"), None, "it has not started");
    }
}

//! Compares with serde_json. The golden files do the same for drover's own types.

use crate::names::RAW_VALUE;
use crate::plain::plain_length;
use crate::*;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Debug;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Form {
    Unit,
    Text(String),
    Scalars(i64, u64, i8, u16, f64, bool, char),
    Empty {},
    Struct {
        list: Vec<Form>,
        #[serde(skip_serializing_if = "Option::is_none")]
        skipped: Option<Pair>,
        null: Option<()>,
    },
    Maps(BTreeMap<String, Form>, BTreeMap<Number, (Form, String)>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Pair(u8, Box<Form>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Number(i32);

fn text() -> impl Strategy<Value = String> + Clone {
    let character = prop_oneof![20 => Just('a'), 1 => (0..0x80_u8).prop_map(char::from), 1 => any::<char>()];
    prop_oneof![20 => vec(character, 0..30).prop_map(String::from_iter), 1 => Just(RAW_VALUE.to_owned())]
}

fn form() -> impl Strategy<Value = Form> {
    let scalars = (any::<(i64, u64, i8, u16, f64, bool, char)>(), 0..64_u32)
        .prop_map(|((a, b, c, d, e, f, g), shift)| Form::Scalars(a >> shift, b >> shift, c, d, e, f, g));
    let leaf = prop_oneof![Just(Form::Unit), Just(Form::Empty {}), text().prop_map(Form::Text), scalars];
    leaf.prop_recursive(3, 30, 3, |inner| {
        let pair = proptest::option::of(inner.clone().prop_map(|form| Pair(0, Box::new(form))));
        let maps =
            (btree_map(text(), inner.clone(), 0..3), btree_map((-20..20).prop_map(Number), (inner.clone(), text()), 0..3));
        prop_oneof![
            (vec(inner, 0..3), pair).prop_map(|(list, skipped)| Form::Struct { list, skipped, null: None }),
            maps.prop_map(|(by_text, by_number)| Form::Maps(by_text, by_number)),
        ]
    })
}

#[track_caller]
fn assert_read_alike<T: DeserializeOwned + PartialEq + Debug>(text: &str) {
    assert_eq!(from_str::<T>(text).ok(), serde_json::from_str(text).ok(), "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn it_is_written_and_measured_as_by_serde_json(form in form()) {
        let expected = serde_json::to_string(&form).unwrap();
        prop_assert_eq!(&to_string(&form), &expected);
        prop_assert_eq!(json_bytes(&form), expected.len() as u64);
        prop_assert_eq!(to_value(&form), serde_json::to_value(&form).unwrap());
        let mut joined = Vec::new();
        in_pieces(&form, &mut |piece| joined.extend_from_slice(piece));
        prop_assert_eq!(joined, expected.into_bytes());
    }

    #[test]
    fn a_displayed_value_is_escaped(first in text(), second in text()) {
        prop_assert_eq!(to_string(&format_args!("{first}{second}")), json!(first.clone() + &second).to_string());
    }

    #[test]
    fn it_is_read_as_by_serde_json_also_if_it_is_damaged(
        form in form(),
        changes in vec((any::<prop::sample::Index>(), 0..2_usize, r#"[\]\[{},:"\\ \n01.eé-]?"#), 30),
    ) {
        for text in [to_string(&form), serde_json::to_string_pretty(&form).unwrap()] {
            prop_assert_eq!(from_str::<Form>(&text).unwrap(), serde_json::from_str(&text).unwrap());
            for (at, removed, added) in &changes {
                let at = text.floor_char_boundary(at.index(text.len()));
                let damaged = [&text[..at], added, &text[text.ceil_char_boundary(at + removed)..]].concat();
                assert_read_alike::<Form>(&damaged);
                assert_read_alike::<Value>(&damaged);
            }
        }
    }
}

#[test]
fn all_short_texts_are_read_as_by_serde_json() {
    let tokens = ["", "[", "]", "{", "}", ",", ":", "\"1\"", "0", "null"];
    for number in 0..1_000_000 {
        let text: String = (0..6).map(|place| tokens[number / 10_usize.pow(place) % 10]).collect();
        if text.starts_with(['[', '{']) && text.ends_with([']', '}']) || number < 1000 {
            assert_read_alike::<Value>(&text);
            assert_read_alike::<BTreeMap<u8, Option<u8>>>(&text);
            assert_read_alike::<(u8,)>(&text);
        }
    }
}

#[test]
fn the_limits_are_those_of_serde_json() {
    for number in
        "9999999999999999999 18446744073709551615 18446744073709551616 -9223372036854775809 01 -0 1. 1E2 1e999".split(' ')
    {
        assert_read_alike::<Value>(number);
        assert_read_alike::<i128>(number);
        assert_read_alike::<u128>(number);
    }
    for key in ["1", "01", "-1", " 1", "1 ", "", "\\u0031", "true", "18446744073709551616"] {
        let text = format!(r#"{{"{key}":1}}"#);
        assert_read_alike::<BTreeMap<u64, u8>>(&text);
        assert_read_alike::<BTreeMap<i128, u8>>(&text);
        assert_read_alike::<BTreeMap<bool, u8>>(&text);
    }
    for depth in [127, 128, 100_000] {
        assert_read_alike::<Value>(&("[".repeat(depth) + &"]".repeat(depth)));
    }
    for text in [r#""\u0055nit""#, r#"{"Unit":null}"#, r#"{"Text":"\ud83d\ude00"}"#, r#"{"Text":"\ud83d"}"#, r#""Text""#] {
        assert_read_alike::<Form>(text);
    }
}

#[test]
fn an_error_has_its_reason_and_position() {
    for (text, expected) in [
        (&b"{\n\"Text\": 15}"[..], "invalid type: integer `15`, expected a string at line 2 column 10"),
        (br#"{"Struct":{"list":["#, "EOF while parsing a list at line 1 column 19"),
        (br#"{"Struct":{}}"#, "missing field `list` at line 1 column 11"),
        (br#""Unit" 1"#, "trailing characters at line 1 column 8"),
        // serde_json accepts these two.
        (br#"{"Empty":[]}"#, "invalid type: sequence, expected struct variant Form::Empty at line 1 column 10"),
        (b"{\"Empty\":{\"a\":\"\xff\"}}", "invalid utf-8 sequence of 1 bytes from index 15"),
    ] {
        assert_eq!(from_slice::<Form>(text).unwrap_err().to_string(), expected);
    }
}

#[test]
fn raw_values_keep_their_text() {
    let text = r#"[{"a" : "\u0062"},[ 1.0 ],"\"",5]"#;
    let values: (&RawValue, Box<RawValue>, Encoded, u8) = from_str(text).unwrap();
    assert_eq!([to_string(&values), serde_json::to_string(&values).unwrap()], [text; 2]);
    let text = "[ [1, 2] ,[ ] ]";
    for read in [from_str::<Vec<WithText<Vec<u8>>>>(text).unwrap(), serde_json::from_str(text).unwrap()] {
        let pairs: Vec<_> = read.iter().map(|WithText(value, text)| (&value[..], text.get())).collect();
        assert_eq!(pairs, [(&[1, 2][..], "[1, 2]"), (&[], "[ ]")]);
    }
}

#[test]
fn lists_are_joined_with_one_comma_between_their_items() {
    for (lists, joined) in [("[]", "[]"), ("[[],[ ]]", "[]"), (r#"[[ ], [1, []] ,[],[ "]" ],[]]"#, r#"[1, [],"]"]"#)] {
        let lists: Vec<Encoded> = from_str(lists).unwrap();
        assert_eq!(Encoded::concat(&lists.iter().collect::<Vec<_>>()).get(), joined);
    }
}

#[test]
fn pieces_are_small_and_lines_are_members() {
    let mut longest = 0;
    in_pieces(&vec![1; 1000], &mut |piece| longest = longest.max(piece.len()));
    assert!((1..20).contains(&longest), "{longest}");
    assert_eq!(to_lines(&json!({"a": [1, 2], "b": {"c": "\n", "d": 4}})), b"{\"a\":[1,2]\n\"b\":{\"c\":\"\\n\",\"d\":4}}");
}

#[test]
fn each_escape_is_found_at_each_position() {
    for (length, at) in (1..20).flat_map(|length| (0..length).map(move |at| (length, at))) {
        for byte in 0..=u8::MAX {
            let mut text = vec![b'#'; length];
            text[at] = byte;
            assert_eq!(plain_length(&text), if byte >= b' ' && !br#""\"#.contains(&byte) { length } else { at }, "{text:?}");
        }
    }
}

#[test]
fn a_tag_is_found_at_any_position() {
    tagged!(
        #[derive(Debug, PartialEq, Serialize)]
        #[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
        enum Message {
            Ping,
            Counts(BTreeMap<String, u8>),
            SendOn { next_message: Box<Message> },
        }
    );
    let counts = || Message::Counts([("a\"".to_owned(), 1), ("z".to_owned(), 2)].into());
    for message in [Message::Ping, counts(), Message::SendOn { next_message: Box::new(counts()) }] {
        assert_eq!(from_str::<Message>(&to_string(&message)).unwrap(), message);
        // A value sorts its members.
        assert_eq!(from_str::<Message>(&json!(message).to_string()).unwrap(), message);
        assert_eq!(serde_json::from_value::<Message>(json!(message)).unwrap(), message);
    }
    assert_eq!(from_str::<Message>(r#"{"type":"ping","of a later release":[1]}"#).unwrap(), Message::Ping);
    for (text, reason) in [(r#"{"a":1}"#, "missing field `type`"), (r#"{"a":1,"type":"pong"}"#, "unknown variant `pong`")] {
        assert!(from_str::<Message>(text).unwrap_err().to_string().starts_with(reason), "{text}");
    }
}

#[test]
fn a_tagged_enum_is_read_like_a_derived_one() {
    macro_rules! compare {
        ($option:meta, $variants:tt) => {{
            tagged!(#[derive(Debug, Serialize)] #[serde(tag = "t", $option)] enum Ours $variants);
            #[derive(Debug, Deserialize, Serialize)]
            #[serde(tag = "t", $option)]
            enum Derived $variants

            for tag in ["Unit", "Fields", "Later"] {
                for member in [r#""a":1"#, r#""a":"1""#, r#""a":1,"a":2"#, r#""a":1,"b":[{}]"#, r#""b":null"#] {
                    for text in [format!(r#"{{"t":"{tag}",{member}}}"#), format!(r#"{{{member},"t":"{tag}"}}"#)] {
                        let (ours, derived) = (from_str::<Ours>(&text).ok(), serde_json::from_str::<Derived>(&text).ok());
                        assert_eq!(format!("{ours:?}"), format!("{derived:?}"), "{text}");
                    }
                }
            }
        }};
    }
    compare!(deny_unknown_fields, { Unit, Fields { a: u8 } });
    compare!(rename_all = "PascalCase", { Unit, Fields { #[serde(default)] a: u8 }, #[serde(other)] Unknown });
}

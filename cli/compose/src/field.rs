//! A value of a project with its path. Reading it as a type refuses values of other types. Compose converts texts to numbers and booleans,
//! because variables are texts.

use crate::findings::Findings;
use serde_json::Value;

/// Both the micro sign and the Greek letter are accepted.
#[rustfmt::skip]
const SECONDS: [(&str, f64); 10] = [
    ("ns", 1e-9), ("us", 1e-6), ("µs", 1e-6), ("μs", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0), ("d", 86400.0), ("w", 604800.0),
];

#[derive(Debug, Clone)]
pub(crate) struct Field<'a> {
    pub(crate) value: &'a Value,
    pub(crate) path: String,
    pub(crate) findings: &'a Findings,
}

impl<'a> Field<'a> {
    pub(crate) fn root(value: &'a Value, findings: &'a Findings) -> Self {
        Self { value, path: String::new(), findings }
    }

    pub(crate) fn refuse(&self, message: impl AsRef<str>) {
        self.findings.refuse(&self.path, message.as_ref());
    }

    pub(crate) fn report(&self, message: impl AsRef<str>) {
        self.findings.report(&self.path, message.as_ref());
    }

    pub(crate) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// A member, whose name may contain dots.
    pub(crate) fn member(&self, name: &str) -> Self {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) };
        Self { value: &self.value[name], path, findings: self.findings }
    }

    /// What is at a path such as `deploy.replicas`.
    pub(crate) fn at(&self, path: &str) -> Self {
        path.split('.').fold(self.clone(), |field, name| field.member(name))
    }

    pub(crate) fn members(&self) -> Vec<(&'a str, Self)> {
        let members = self.expect(self.value.as_object(), "a map").into_iter().flatten();
        members.map(|(name, _)| (name.as_str(), self.member(name))).collect()
    }

    pub(crate) fn items(&self) -> Vec<Self> {
        let item = |(index, value)| Self { value, path: format!("{}[{index}]", self.path), findings: self.findings };
        self.expect(self.value.as_array(), "a list").into_iter().flatten().enumerate().map(item).collect()
    }

    pub(crate) fn text(&self) -> Option<String> {
        self.expect(text_of(self.value), "a text")
    }

    /// An empty text is what a variable without a value leaves.
    pub(crate) fn word(&self) -> Option<String> {
        self.text().filter(|text| !text.is_empty())
    }

    pub(crate) fn texts(&self) -> Vec<String> {
        self.items().iter().filter_map(Self::text).collect()
    }

    pub(crate) fn boolean(&self) -> Option<bool> {
        self.parsed("true or false", |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => None,
        })
    }

    pub(crate) fn is_true(&self) -> bool {
        self.boolean() == Some(true)
    }

    pub(crate) fn integer(&self) -> Option<i64> {
        self.parsed("a whole number", |text| text.parse().ok())
    }

    pub(crate) fn count(&self) -> Option<u32> {
        self.parsed("a whole number that is not negative", |text| text.parse().ok())
    }

    pub(crate) fn number(&self) -> Option<f64> {
        self.parsed("a number that is not negative", amount)
    }

    /// A duration such as `1m30s`, in seconds.
    pub(crate) fn seconds(&self) -> Option<f64> {
        self.parsed("a duration such as 30s or 1m30s", |text| {
            let (mut rest, mut sum) = (text, 0.0);
            while text != "0" && !rest.is_empty() {
                let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
                let (unit, after) = after.split_at(after.find(|letter: char| !letter.is_alphabetic()).unwrap_or(after.len()));
                sum += amount(number)? * SECONDS.iter().find(|(name, _)| *name == unit)?.1;
                rest = after;
            }
            (!text.is_empty()).then_some(sum)
        })
    }

    /// A size such as `512m`, in bytes.
    pub(crate) fn bytes(&self) -> Option<f64> {
        self.parsed("a size such as 512m or 2gb", |text| {
            let text = text.to_ascii_lowercase();
            let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
            let unit = unit.strip_suffix("ib").or(unit.strip_suffix('b')).unwrap_or(unit);
            let power = ["", "k", "m", "g", "t", "p"].iter().position(|known| *known == unit)?;
            Some((amount(number.trim_end())? * 1024_f64.powi(power as i32)).floor())
        })
    }

    /// One of these words.
    pub(crate) fn choice(&self, words: &[&'static str]) -> Option<&'static str> {
        self.parsed(&format!("one of {}", words.join(", ")), |text| words.iter().copied().find(|word| *word == text))
    }

    pub(crate) fn parsed<T>(&self, what: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        self.expect(text_of(self.value).and_then(|text| parse(&text)), what)
    }

    fn expect<T>(&self, found: Option<T>, what: &str) -> Option<T> {
        if found.is_none() && self.is_set() {
            self.refuse(format!("must be {what}"));
        }
        found
    }
}

/// A scalar as Compose prints it.
pub(crate) fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_f64() => number.as_f64().map(|number| number.to_string()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// A number for a definition: a whole one has no fraction.
pub(crate) fn number(number: f64) -> Value {
    if number.fract() == 0.0 && number < 1e15 { (number as u64).into() } else { number.into() }
}

fn amount(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0)
}

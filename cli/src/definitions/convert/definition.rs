//! A converted definition: how it is checked and printed.

use drover_api::drover::{ApplyRequest, Time};
use serde_json::Value;

/// An app or a job that was converted.
#[derive(Debug)]
pub(super) struct Definition {
    /// `FILE:LINE`.
    pub(super) source: String,
    /// `apps` or `jobs`.
    pub(super) list: &'static str,
    /// In the order in which they are printed.
    pub(super) fields: Vec<(&'static str, Value)>,
    /// The comments of its author.
    pub(super) comments: Vec<String>,
    /// What is different from the original.
    pub(super) differences: Vec<String>,
}

impl Definition {
    pub(super) fn json(&self) -> Value {
        let mut object = serde_json::Map::new();
        self.fields.iter().for_each(|(name, value)| _ = object.insert((*name).to_owned(), value.clone()));
        Value::Object(object)
    }

    pub(super) fn errors(&self) -> Vec<String> {
        let mut request = ApplyRequest::default();
        if self.list == "apps" { &mut request.apps } else { &mut request.jobs }.push(self.json());
        let errors = request.check(Time(jiff::Timestamp::now().as_microsecond()));
        // A path is `/jobs/0/FIELD`.
        let field = |path: &str| path.splitn(4, '/').nth(3).unwrap_or("line").to_owned();
        errors.iter().map(|error| format!("{}: {}: {}", self.source, field(&error.path), error.message)).collect()
    }

    pub(super) fn toml(&self) -> String {
        let differences = self.differences.iter().map(|difference| format!("Differs: {difference}"));
        let comments = [self.source.clone()].into_iter().chain(self.comments.iter().cloned()).chain(differences);
        let mut text: String = comments.map(|line| comment(&line)).collect();
        text.push_str(&format!("[[{}]]\n", self.list));
        for (name, value) in &self.fields {
            text.push_str(&format!("{name} = {}\n", toml::Value::try_from(value).expect("no field is null")));
        }
        text
    }
}

/// One line of comment in TOML, which allows no control characters there.
pub(super) fn comment(text: &str) -> String {
    format!("# {}", text.replace(char::is_control, " ")).trim_end().to_owned() + "\n"
}

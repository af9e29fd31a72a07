//! The policies of a job, as lines of `drover jobs show`.

use crate::text;
use drover_api::units;
use serde_json::Value;

/// Labels and texts. The text of a policy that has its default is empty.
pub(super) fn lines(definition: &Value) -> [(&'static str, String); 8] {
    let span = |key: &str| Some(text::span(units::duration(definition[key].as_str()?)?.as_millis() as i64));
    let join = |parts: &[Option<String>]| parts.iter().flatten().cloned().collect::<Vec<_>>().join("; ");
    let missed = match definition["missed"].as_str() {
        Some("skip") => Some("missed slots are skipped".to_owned()),
        Some("all") => Some(format!("up to {} missed slots run", definition["missedMax"].as_u64().unwrap_or(100))),
        _ => None,
    };
    let deadline = span("startDeadline").map(|deadline| format!("a slot that has not started after {deadline} is skipped"));
    let overlap = match definition["overlap"].as_str() {
        _ if definition["concurrent"] == true => "runs may overlap",
        Some("skip") => "a start during a run is skipped",
        Some("replace") => "a start replaces the current run",
        _ => "",
    };
    let backoff = definition["retryBackoff"].as_f64().map(|factor| {
        let longest = span("retryDelayMax").unwrap_or_else(|| "1h".to_owned());
        format!("each waits {} times longer, up to {longest}", text::number(factor))
    });
    let retries = [
        definition["retries"].as_u64().map(|retries| retries.to_string()),
        span("retryDelay").map(|delay| format!("after {delay}")),
        backoff,
        definition["disableAfter"].as_u64().map(|runs| format!("disabled after {} in a row", text::count(runs, "failed run"))),
    ];
    let pools =
        definition["pools"].as_object().into_iter().flatten().map(|(name, limit)| format!("{name} ({limit} at a time)"));
    let if_set = |key: &str, text: &str| if definition[key] == true { text.to_owned() } else { String::new() };
    [
        ("Spread", span("spread").map(|spread| format!("within {spread} after each slot")).unwrap_or_default()),
        ("If late", join(&[missed, deadline])),
        ("Overlap", overlap.to_owned()),
        ("Pools", pools.collect::<Vec<_>>().join(", ")),
        ("Nodes", if_set("everyNode", "one run on each")),
        ("Async", if_set("async", "an attempt ends with its callback")),
        ("Progress", if_set("dataProcessingJobType", "its tasks report processed elements")),
        ("Retries", join(&retries)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_policies_that_are_set_have_a_text() {
        let texts = |definition: Value| lines(&definition).into_iter().map(|(_, text)| text).filter(|text| !text.is_empty());
        assert_eq!(texts(json!({"retries": 2, "concurrent": false})).collect::<Vec<_>>(), ["2"]);
        let definition = json!({
            "retries": 5, "retryBackoff": 2.0, "disableAfter": 3, "missed": "all", "startDeadline": "PT10M", "pools": {"db": 2},
        });
        let expect = [
            "up to 100 missed slots run; a slot that has not started after 10min is skipped",
            "db (2 at a time)",
            "5; each waits 2 times longer, up to 1h; disabled after 3 failed runs in a row",
        ];
        assert_eq!(texts(definition).collect::<Vec<_>>(), expect);
    }
}

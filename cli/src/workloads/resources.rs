//! The lines about limits and devices in `apps show` and `jobs show`.

use crate::text;
use serde_json::Value;

/// The labels and texts for the definition of an app or a job. A text is empty if the definition has nothing for it.
pub(crate) fn lines(definition: &Value) -> [(&'static str, String); 2] {
    let limit = |label: &str, name: &str, format: fn(f64) -> String| {
        let limit = &definition["resourceLimits"][name];
        Some(format!("{label} {}", limit.as_f64().map(format).or_else(|| limit.as_str().map(str::to_owned))?))
    };
    let limits =
        [limit("cpu", "cpus", text::number), limit("mem", "mem", |mebibytes| text::size((mebibytes * 1048576.0) as u64))];
    let device = |device: &Value| match device.as_str() {
        Some(name) => name.to_owned(),
        None => format!("{} {}", device["name"].as_str().unwrap_or_default(), device["count"]),
    };
    let gpus = definition["gpus"].as_u64().filter(|gpus| *gpus > 0).map(|gpus| format!("gpus {gpus}"));
    let devices: Vec<String> =
        gpus.into_iter().chain(definition["devices"].as_array().into_iter().flatten().map(device)).collect();
    [("Limits", limits.into_iter().flatten().collect::<Vec<_>>().join(", ")), ("Devices", devices.join(", "))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn limits_and_devices_are_shown_if_there_are_any() {
        let definition = json!({
            "resourceLimits": {"cpus": "unlimited", "mem": 512}, "gpus": 1, "devices": [{"name": "fpga", "count": 2}, "fuse"],
        });
        assert_eq!(lines(&definition).map(|(_, text)| text), ["cpu unlimited, mem 512M", "gpus 1, fpga 2, fuse"]);
        assert_eq!(lines(&json!({"gpus": 0})).map(|(_, text)| text), ["", ""]);
    }
}

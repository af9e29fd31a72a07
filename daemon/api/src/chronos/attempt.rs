//! What a task of a job reports about itself.

use serde::Deserialize;

/// The result of an attempt of an `async` job.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChronosCallback"))]
#[serde(rename_all = "camelCase")]
pub struct Callback {
    /// 0 is success. With any other value the attempt has failed.
    pub status_code: i32,
}

/// The progress of a run of a job with `dataProcessingJobType`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChronosProgress"))]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// How many elements it has processed since its last report.
    pub num_additional_elements_processed: u64,
}

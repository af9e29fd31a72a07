//! Golden files: examples of everything that drover writes for other processes, other releases and users to read. Code may be renamed
//! and moved; the text in these files stays the same.
//!
//! A golden file of a type is a JSON array of its values. [`check`] decodes it, encodes it again and compares the two texts, so a
//! renamed or reordered field fails the test. So does a field or a variant that the file has no example of.
//!
//! `DROVER_GOLDEN=write cargo test golden` rewrites the files. Fields that the code does not have are dropped, and new fields get their
//! defaults. Examples of new variants are written by hand.

mod coverage;
mod versions;

pub use versions::check_versions;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Checks that `T` still reads and writes `file`, and that the file has an example of each field and variant.
///
/// The path is relative to the package of the test.
///
/// # Panics
/// If the check fails.
pub fn check<T: Serialize + DeserializeOwned>(file: &str) {
    let kept = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file}: {error}"));
    let values: Vec<T> = serde_json::from_str(&kept).unwrap_or_else(|error| panic!("{file} cannot be decoded: {error}"));
    let written = serde_json::to_string_pretty(&values).expect("it is plain data") + "\n";
    compare(file, &kept, &written);
    let missing = coverage::missing::<T>(&written);
    assert!(missing.is_empty(), "{file} has no example of {}", missing.join(", "));
}

/// Checks that `file` contains this text, which is not that of one type.
///
/// # Panics
/// If it does not.
pub fn check_text(file: &str, written: &str) {
    compare(file, &std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file}: {error}")), written);
}

fn compare(file: &str, kept: &str, written: &str) {
    if std::env::var("DROVER_GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(file, written).unwrap_or_else(|error| panic!("{file}: {error}"));
    } else if kept != written {
        let same = kept.lines().zip(written.lines()).take_while(|(kept, written)| kept == written).count();
        let line = |text: &str| text.lines().nth(same).unwrap_or("(end of file)").to_owned();
        panic!("{file}:{}: expected {:?}, got {:?}", same + 1, line(kept), line(written));
    }
}

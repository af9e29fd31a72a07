//! A fixed computation without code of drover, to which times are compared. Like the leader's decisions, it is limited by the latency
//! of memory.

use crate::growth::cpu_time;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::hint::black_box;

const KEYS: u32 = 100_000;
const ROUNDS: usize = 5;

/// For each round, the milliseconds in which all keys of an ordered map are found, in another order.
pub(crate) fn run() -> Value {
    let key = |number: u32| format!("a-task.{:08x}-0000-4000-8000-{number:012x}", number.wrapping_mul(0x9e37_79b1));
    let keys: Vec<String> = (0..KEYS).map(key).collect();
    let map: BTreeMap<String, usize> = keys.iter().cloned().zip(0..).collect();
    let round = |_| {
        let started_at = cpu_time();
        black_box(keys.iter().map(|key| map[key]).sum::<usize>());
        (cpu_time() - started_at).as_secs_f64() * 1000.0
    };
    json!({ "millis": (0..ROUNDS).map(round).collect::<Vec<f64>>() })
}

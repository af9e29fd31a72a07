//! Service changes in the form in which they are sent. Thousands of agents get the same ones, so they are encoded once.

use drover_core::decide::services::ServiceChange;
use drover_core::model::json;
use serde::Serialize;
use serde_json::value::RawValue;
use std::sync::Arc;

/// The size of a message beyond which the next one begins. An agent accepts larger ones, but they delay the messages behind them.
const MESSAGE_BYTES: usize = 64 << 10;

/// Some service changes as a JSON array.
#[derive(Debug, Clone, Serialize)]
#[serde(transparent)]
pub struct EncodedChanges(Arc<RawValue>);

impl EncodedChanges {
    /// Encodes changes in arrays of about 64 KiB. Without changes there is one empty array.
    pub fn encode(changes: &[ServiceChange]) -> Vec<Self> {
        Self::pack(changes.chunks(1).map(|change| json::to_raw_value(change).into()))
    }

    /// The same for arrays of changes that are encoded already.
    pub fn pack(arrays: impl Iterator<Item = Arc<RawValue>>) -> Vec<Self> {
        let concat = |parts: &[Self]| Self(json::concat(parts.iter().map(|part| &*part.0)).into());
        let (mut packed, mut parts, mut bytes) = (Vec::new(), Vec::new(), 0);
        for array in arrays.map(Self) {
            if bytes > 0 && bytes + array.json().len() > MESSAGE_BYTES {
                packed.push(concat(&parts));
                (parts, bytes) = (Vec::new(), 0);
            }
            bytes += array.json().len();
            parts.push(array);
        }
        packed.push(concat(&parts));
        packed
    }

    /// The JSON text.
    pub fn json(&self) -> &str {
        self.0.get()
    }
}

/// A [`MasterMessage::Services`](super::MasterMessage::Services) with encoded changes.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "type", rename = "services")]
pub struct EncodedServices {
    revision: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    full: bool,
    changes: EncodedChanges,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    more: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    confirm: bool,
}

impl EncodedServices {
    /// The messages that bring an agent to `revision`. `full`: whether the changes describe all services. `confirm`: whether
    /// the agent has to confirm the last message.
    pub fn messages(revision: u64, full: bool, changes: Vec<EncodedChanges>, confirm: bool) -> impl Iterator<Item = Self> {
        let count = changes.len();
        changes.into_iter().enumerate().map(move |(number, changes)| Self {
            revision,
            full: full && number == 0,
            changes,
            more: number + 1 < count,
            confirm: confirm && number + 1 == count,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::MasterMessage;
    use super::*;
    use drover_core::model::ids::AppId;

    fn messages(revision: u64, full: bool, changes: &[ServiceChange]) -> Vec<(usize, MasterMessage)> {
        let messages = EncodedServices::messages(revision, full, EncodedChanges::encode(changes), true);
        let lines = messages.map(|message| json::to_string(&message));
        lines.map(|line| (line.len(), serde_json::from_str(&line).unwrap())).collect()
    }

    #[test]
    fn many_services_come_in_several_messages() {
        let change = |number: usize| ServiceChange::Remove { app: AppId::parse(&format!("/app{number}")).unwrap() };
        let all: Vec<_> = (0..20_000).map(change).collect();
        let messages = messages(7, true, &all);
        let mut received = Vec::new();
        for (number, (bytes, message)) in messages.iter().enumerate() {
            assert!(*bytes <= MESSAGE_BYTES + 100);
            let MasterMessage::Services { revision: 7, full, changes, more, confirm } = message else { panic!("{message:?}") };
            let is_last = number == messages.len() - 1;
            assert_eq!((*full, *more, *confirm), (number == 0, !is_last, is_last));
            received.extend(changes.iter().cloned());
        }
        assert!(messages.len() > 2 && received == all);
    }

    #[test]
    fn a_message_is_encoded_like_any_other() {
        let change = ServiceChange::Remove { app: AppId::parse("/a").unwrap() };
        for (full, changes) in [(true, vec![]), (false, vec![change.clone()]), (true, vec![change.clone(), change])] {
            let [(_, message)] = &messages(8, full, &changes)[..] else { panic!("one message is enough") };
            assert_eq!(*message, MasterMessage::Services { revision: 8, full, changes, more: false, confirm: true });
        }
    }
}

//! Commands together with their JSON. They are encoded once, when they are proposed. The log and the messages to other masters reuse
//! the text.

use drover_core::model::json;
use drover_core::state::Command;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use std::sync::Mutex;

/// A list of commands. Serializes as the JSON array of them.
#[derive(Debug)]
pub(crate) struct Batch {
    json: Box<RawValue>,
    len: usize,
    /// Until they are [taken](Batch::take_commands).
    commands: Mutex<Option<Vec<Command>>>,
}

impl Batch {
    pub(crate) fn new(commands: Vec<Command>) -> Self {
        Self::with_json(json::to_raw_value(&commands), commands)
    }

    fn with_json(json: Box<RawValue>, commands: Vec<Command>) -> Self {
        Self { json, len: commands.len(), commands: Mutex::new(Some(commands)) }
    }

    /// The commands of all, in order.
    pub(crate) fn concat(batches: Vec<Self>) -> Self {
        let mut commands = Vec::with_capacity(batches.iter().map(Self::len).sum());
        batches.iter().for_each(|batch| commands.append(&mut batch.take_commands()));
        Self::with_json(json::concat(batches.iter().map(|batch| &*batch.json)), commands)
    }

    /// Moves the commands out, so that the log's cache keeps only the JSON of an applied entry. A further call decodes that JSON.
    pub(crate) fn take_commands(&self) -> Vec<Command> {
        let commands = self.commands.lock().expect("nothing panics while it is locked").take();
        commands.unwrap_or_else(|| serde_json::from_str(self.json.get()).expect("it is the JSON of commands"))
    }

    /// Number of commands.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Length of the JSON.
    pub(crate) fn bytes(&self) -> usize {
        self.json.get().len()
    }
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let commands = serde_json::from_str(json.get()).map_err(D::Error::custom)?;
        Ok(Self::with_json(json, commands))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::Role;
    use drover_core::model::time::Timestamp;

    fn command(weight_milli: u64) -> Command {
        Command::SetRoleWeight { role: Role::any(), weight_milli, at: Timestamp(5) }
    }

    #[test]
    fn the_commands_are_taken_without_a_copy() {
        let commands = vec![command(1)];
        let (address, batch) = (commands.as_ptr(), Batch::new(commands));
        let taken = batch.take_commands();
        assert_eq!(taken.as_ptr(), address);
        assert_eq!(*batch.commands.lock().unwrap(), None);
    }

    #[test]
    fn its_json_is_the_list_of_its_commands() {
        let batches = [vec![], vec![command(1)], vec![], vec![command(2), command(3)]];
        for count in 1..=batches.len() {
            let commands: Vec<Command> = batches[..count].iter().flatten().cloned().collect();
            let joined = Batch::concat(batches[..count].iter().cloned().map(Batch::new).collect());
            let text = json::to_string(&commands);
            for batch in [joined, serde_json::from_str(&text).unwrap()] {
                assert_eq!([batch.take_commands(), batch.take_commands()], [commands.clone(), commands.clone()]);
                assert_eq!((batch.len(), batch.bytes()), (commands.len(), text.len()));
                assert_eq!(json::to_string(&batch), text);
            }
        }
        serde_json::from_str::<Batch>(r#"[{"Unheard":{"of":5}}]"#).unwrap_err();
    }
}

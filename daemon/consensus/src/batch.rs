//! Commands together with their JSON. They are encoded once, when they are proposed. The log and the messages to other masters reuse
//! the text.

use drover_core::state::Command;
use drover_json::{Encoded, WithText};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A list of commands. Serializes as the JSON array of them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Batch {
    commands: Vec<Command>,
    /// That of each command. The text of a whole list could only be joined to another by parsing both.
    json: Vec<Encoded>,
}

impl Batch {
    pub(crate) fn new(commands: Vec<Command>) -> Self {
        let json = commands.iter().map(Encoded::new).collect();
        Self { commands, json }
    }

    /// Adds the commands of another batch.
    pub(crate) fn extend(&mut self, other: Self) {
        self.commands.extend(other.commands);
        self.json.extend(other.json);
    }

    pub(crate) fn commands(&self) -> &[Command] {
        &self.commands
    }

    /// Length of the JSON.
    pub(crate) fn bytes(&self) -> usize {
        self.json.iter().map(|json| json.get().len()).sum::<usize>() + "[]".len() + self.json.len().saturating_sub(1)
    }
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let both = Vec::<WithText<Command>>::deserialize(deserializer)?;
        let (commands, json) = both.into_iter().map(|WithText(command, json)| (command, json)).unzip();
        Ok(Self { commands, json })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::ids::Role;
    use drover_core::time::Timestamp;

    fn command(weight_milli: u64) -> Command {
        Command::SetRoleWeight { role: Role::any(), weight_milli, at: Timestamp(5) }
    }

    #[test]
    fn its_json_is_the_list_of_its_commands() {
        let batches = [vec![], vec![command(1)], vec![], vec![command(2), command(3)]];
        for count in 1..=batches.len() {
            let commands: Vec<Command> = batches[..count].iter().flatten().cloned().collect();
            let mut joined = Batch::default();
            batches[..count].iter().for_each(|commands| joined.extend(Batch::new(commands.clone())));
            let text = drover_json::to_string(&commands);
            assert_eq!((joined.commands(), joined.bytes()), (&commands[..], text.len()));
            assert_eq!(drover_json::to_string(&joined), text);
            let read: Batch = drover_json::from_str(&text).unwrap();
            assert_eq!((read.commands(), drover_json::to_string(&read)), (&commands[..], text));
        }
        drover_json::from_str::<Batch>(r#"[{"Unheard":{"of":5}}]"#).unwrap_err();
    }
}

//! Suggests drover's command for commands of other systems.

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Commands of kubectl, kubeadm, etcdctl, Nomad, Consul, Marathon and systemctl, and the equivalent ones.
const EQUIVALENT_COMMANDS: [(&str, &str); 24] = [
    ("add", "drover token create   # and on the new machine: drover node join"),
    ("bootstrap", "drover cluster init"),
    ("cordon", "drover nodes cordon NODE"),
    ("dashboard", "drover ui"),
    ("deploy", "drover apps deploy -f FILE"),
    ("diff", "drover plan -f FILE"),
    ("drain", "drover nodes drain NODE"),
    ("health", "drover status"),
    ("init", "drover cluster init"),
    ("join", "drover node join"),
    ("kill", "drover tasks stop TASK"),
    ("leave", "drover masters remove NAME, or drover nodes remove NAME"),
    ("members", "drover masters list"),
    ("ps", "drover tasks list"),
    ("recover", "drover cluster recover"),
    ("restart", "drover apps restart APP"),
    ("restore", "drover cluster snapshot restore FILE"),
    ("run", "drover jobs run JOB"),
    ("save", "drover cluster snapshot save FILE"),
    ("scale", "drover apps scale APP=N"),
    ("snapshot", "drover cluster snapshot save FILE"),
    ("stop", "drover apps stop APP"),
    ("uncordon", "drover nodes resume NODE"),
    ("version", "drover --version"),
];

/// Replaces clap's suggestion, which has a similar spelling, if another system has the unknown command.
pub(crate) fn with_equivalent_command(mut error: Error) -> Error {
    let word = match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word))) => word.clone(),
        _ => return error,
    };
    if let Some((_, command)) = EQUIVALENT_COMMANDS.iter().find(|(known, _)| *known == word) {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = StyledStr::from(format!("the equivalent command is: {command}"));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cli;
    use clap::Parser;

    fn message(words: &str) -> String {
        with_equivalent_command(Cli::try_parse_from(words.split(' ')).unwrap_err()).to_string()
    }

    #[test]
    fn commands_of_other_systems_are_recognised() {
        for (words, tip) in [
            ("drover join --token x", "the equivalent command is: drover node join\n"),
            ("drover cluster join", "the equivalent command is: drover node join\n"),
            ("drover members", "the equivalent command is: drover masters list\n"),
            ("drover satus", "'status'\n"),
        ] {
            let message = message(words);
            assert!(message.contains(tip), "{words}: {message}");
        }
        assert!(!message("drover join").contains("similar"));
    }

    #[test]
    fn the_suggested_commands_exist() {
        for (word, commands) in EQUIVALENT_COMMANDS {
            for command in commands.split("drover ").skip(1) {
                let words: Vec<&str> =
                    command.split(' ').take_while(|word| word.starts_with(|c: char| c.is_lowercase() || c == '-')).collect();
                let mut words: Vec<&str> = words.into_iter().filter(|word| *word != "-f").collect();
                if words == ["--version"] {
                    continue;
                }
                // `--help` is accepted for every existing command, whatever its arguments are.
                words.insert(0, "drover");
                words.push("--help");
                let kind = Cli::try_parse_from(&words).unwrap_err().kind();
                assert_eq!(kind, ErrorKind::DisplayHelp, "{word}: {words:?}");
            }
        }
    }
}

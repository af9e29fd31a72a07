//! What a machine reports of its `drover.toml`, for the masters' backup. The file names secrets by their paths, but the commands in it
//! are free text that can contain one. So they never leave the machine.

use drover_core::model::cluster::machine::CONFIGURATION_BYTES_MAX;
use drover_transport::configuration::{ConfigurationReport, remove_private};
use toml::Table;

pub(super) fn report(mut file: Table, warnings: &mut Vec<String>) -> ConfigurationReport {
    let omitted = remove_private(&mut file);
    let text = file.to_string();
    if text.len() + omitted.iter().map(|key| key.len() + 1).sum::<usize>() <= CONFIGURATION_BYTES_MAX {
        return ConfigurationReport { text, omitted };
    }
    let limit = CONFIGURATION_BYTES_MAX >> 10;
    warnings.push(format!(
        "the backup of the masters lacks this configuration, because it has more than {limit} KiB without comments"
    ));
    ConfigurationReport { text: String::new(), omitted: file.keys().cloned().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_comments_stay_on_the_machine() {
        let file = "# hunter2\n[edge]\n[agent.upgrade]\ncommand = 'curl -u me:hunter2'\n\
                    [master.acme.dns.org]\nprovider = 'x'\narguments = ['--hmac=hunter2']";
        let ConfigurationReport { text, omitted } = report(file.parse().unwrap(), &mut Vec::new());
        assert_eq!(text.parse::<Table>(), "[edge]\n[agent.upgrade]\n[master.acme.dns.org]\nprovider = 'x'".parse());
        assert!(!text.contains("hunter2"), "{text}");
        assert_eq!(omitted, ["agent.upgrade.command", "master.acme.dns.org.arguments"]);
    }

    #[test]
    fn only_the_names_of_the_tables_of_a_large_file_are_reported() {
        let (file, mut warnings) = (format!("agent.attributes.a = '{}'", "x".repeat(CONFIGURATION_BYTES_MAX)), Vec::new());
        let ConfigurationReport { text, omitted } = report(file.parse().unwrap(), &mut warnings);
        assert_eq!((text.as_str(), omitted, warnings.len()), ("", vec!["agent".to_owned()], 1));
    }
}

//! Which of the cluster's settings a file sets itself. Its keys take precedence, even if they have the default value.

use drover_core::model::cluster::settings::{API_LISTEN, REGISTRIES, SETTINGS_MAX};
use std::collections::BTreeSet;
use toml::{Table, Value};

/// The keys that name a file where the setting has a content or a secret.
const OF_FILES: [(&str, &str); 4] =
    [("trust", "ca"), ("environment_file", "secret"), ("credentials_file", "secret"), ("ca_file", "ca")];

/// The keys that have no setting.
const ONLY_IN_FILES: [&str; 2] = ["program", "arguments"];

/// Those of a master.
pub(super) fn of_master(file: &Table) -> BTreeSet<String> {
    let get = |key: &'static str| Some(keys_of(key, file.get("master")?.get(key)?));
    [API_LISTEN, "acme"].into_iter().filter_map(get).flatten().collect()
}

/// Those of an agent. Their number is limited, because they are replicated.
pub(super) fn of_agent(file: &Table) -> BTreeSet<String> {
    let registries = file.get("agent").and_then(|agent| agent.get("images")?.get(REGISTRIES));
    // A node with its own login ignores all settings of that registry.
    let with_login =
        registries.and_then(Value::as_table).into_iter().flatten().filter(|(_, it)| it.get("credentials_file").is_some());
    let ignored =
        with_login.flat_map(|(host, _)| ["ca", "insecure", "mirrors"].map(|key| format!("{REGISTRIES}.{host}.{key}")));
    registries.into_iter().flat_map(|table| keys_of(REGISTRIES, table)).chain(ignored).take(SETTINGS_MAX).collect()
}

fn keys_of(path: &str, value: &Value) -> Vec<String> {
    let Some(table) = value.as_table() else { return vec![path.to_owned()] };
    let below = |(key, value): (&String, &Value)| match value.is_table() {
        true => keys_of(&format!("{path}.{key}"), value),
        false if ONLY_IN_FILES.contains(&key.as_str()) => Vec::new(),
        false => vec![format!("{path}.{}", OF_FILES.iter().find(|(own, _)| own == key).map_or(key.as_str(), |pair| pair.1))],
    };
    table.iter().flat_map(below).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_a_file_get_the_names_of_the_settings() {
        let file = r#"
            master = { cluster_name = "a", api_listen = "off", acme = { trust = "/a", dns."a.org" = { provider = "b", program = "/c" } } }
            agent = { api_listen = "off", images.registries."r.org:5000" = { insecure = false, credentials_file = "/d" } }
        "#;
        let (file, line) = (file.parse().unwrap(), |keys: BTreeSet<String>| Vec::from_iter(keys).join(" "));
        assert_eq!(line(of_master(&file)), "acme.ca acme.dns.a.org.provider api_listen");
        assert_eq!(line(of_agent(&file)).replace("registries.r.org:5000.", ""), "ca insecure mirrors secret");
    }
}

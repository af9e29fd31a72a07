//! `HOST` and `PORT`. drover sets them to those of the node, as Marathon does. Many images listen on them, and cannot use these in a network
//! of their own.

use drover_core::model::tasks::container::{Network, RunOptions};
use drover_core::model::tasks::variables::NODE_ADDRESS_VARIABLE;
use drover_core::node::unit::ContainerPlan;

/// Lets the image keep its `HOST`, and returns a warning if it loses its `PORT`. `of_image`: its `ENV`.
pub(super) fn adjust(plan: &mut ContainerPlan, options: &RunOptions, of_image: &[String]) -> Option<String> {
    let of_image = |start: &str| of_image.iter().rev().find_map(|variable| variable.strip_prefix(start));
    // On a bridge, an image that was made for Marathon may have a placeholder for the address that it announces.
    let is_kept = |host: &str| plan.cluster_address.is_some() || matches!(host, "0.0.0.0" | "::");
    if of_image("HOST=").is_some_and(is_kept) && plan.env.get("HOST") == plan.env.get(NODE_ADDRESS_VARIABLE) {
        plan.env.remove("HOST");
    }
    let (port, own) = (of_image("PORT=")?, plan.env.get("PORT")?);
    let is_replaced = port != own && plan.env.get("PORT0") == Some(own) && !options.env.contains_key("PORT");
    (is_replaced && plan.image.options.network != Network::Host)
        .then(|| format!("$PORT is not the image's {port:.16}: if the program listens on it, set that value in `env`"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_drover_has_set_gives_way_to_the_image_or_is_reported() {
        for (network, of_image, (host, port), expect) in [
            ("cluster", "HOST=localhost", ("node", "31000"), (None, false)),
            ("cluster", "HOST=0.0.0.0", ("mine", "31000"), (Some("mine"), false)),
            ("bridge", "HOST=0.0.0.0", ("node", "31000"), (None, false)),
            ("bridge", "HOST=localhost", ("node", "31000"), (Some("node"), false)),
            ("host", "HOST=0.0.0.0", ("node", "31000"), (Some("node"), false)),
            ("bridge", "PORT=8080", ("node", "31000"), (Some("node"), true)),
            ("cluster", "PORT=8080", ("node", "80"), (Some("node"), false)),
            ("host", "PORT=8080", ("node", "31000"), (Some("node"), false)),
        ] {
            let image = json!({ "source": { "reference": "a" }, "arguments": [], "replaces_entrypoint": false });
            let env = json!({ "HOST": host, "PORT": port, "PORT0": "31000" });
            let mut plan: ContainerPlan = serde_json::from_value(json!({ "task": "a.1", "image": image, "env": env })).unwrap();
            if network != "host" {
                plan.image.options.network = Network::None;
                plan.env.insert(NODE_ADDRESS_VARIABLE.into(), "node".into());
            }
            plan.cluster_address = (network == "cluster").then(|| [10, 208, 0, 3].into());
            let warning = adjust(&mut plan, &RunOptions::default(), &[of_image.to_owned()]);
            assert_eq!((plan.env.get("HOST").map(String::as_str), warning.is_some()), expect, "{network} {of_image}");
        }
    }
}

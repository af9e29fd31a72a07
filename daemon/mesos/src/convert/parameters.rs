//! Reads the parameters of Docker that stand for other fields of a task. As in Mesos, they override these fields.

use super::{Errors, MEGABYTE, wire};
use drover_core::model::tasks::container::parse_size;

/// The parameters that [`as_fields`] reads. The container does not keep them.
pub(super) const AS_FIELDS: [&str; 7] = ["m", "memory", "net", "network", "p", "privileged", "publish"];

/// The task with these fields set. `None`: it has no such parameter.
pub(super) fn as_fields(info: &wire::TaskInfo, errors: &mut Errors) -> Option<wire::TaskInfo> {
    let parameters = &info.container.as_ref()?.docker.as_ref()?.parameters;
    let mut task = parameters.iter().any(|one| AS_FIELDS.contains(&one.key.as_str())).then(|| info.clone())?;
    let docker = task.container.as_mut()?.docker.as_mut()?;
    for (index, wire::Parameter { key, value }) in parameters.iter().enumerate() {
        let field = format!("container.docker.parameters[{index}]");
        match (key.as_str(), value.as_str()) {
            ("m" | "memory", _) => {
                let bytes = errors.check(&field, parse_size(value).ok_or("must have a size such as 256m as its value"));
                task.limits
                    .extend(bytes.map(|bytes| ("mem".to_owned(), wire::Scalar { value: bytes as f64 / MEGABYTE as f64 })));
            }
            ("net" | "network", "host") => docker.set_network(wire::DockerNetwork::Host),
            ("net" | "network", "bridge" | "default") => docker.set_network(wire::DockerNetwork::Bridge),
            ("net" | "network", "none") => docker.set_network(wire::DockerNetwork::None),
            ("net" | "network", _) if value.contains(':') => errors.add(&field, "must have the name of a network as its value"),
            ("net" | "network", _) => docker.set_network(wire::DockerNetwork::User),
            ("privileged", "" | "true" | "false") => docker.privileged = Some(value != "false"),
            ("privileged", _) => errors.add(&field, "must have the value true or false"),
            ("p" | "publish", _) => {
                let mapping = read_mapping(value).ok_or("must have the value HOST_PORT:PORT or HOST_PORT:PORT/PROTOCOL");
                docker.port_mappings.extend(errors.check(&field, mapping));
            }
            _ => {}
        }
    }
    Some(task)
}

fn read_mapping(text: &str) -> Option<wire::PortMapping> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (host, inside) = ports.split_once(':')?;
    Some(wire::PortMapping {
        host_port: host.parse().ok()?,
        container_port: inside.parse().ok()?,
        protocol: Some(protocol.to_owned()),
    })
}

//! Files with the secrets of a cluster: `drover cluster secrets` writes them, `cluster init` and `node join` read them. No message
//! contains their content.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::retry::AttemptError;
use drover_pki::secrets::{AuthorityKey, FILES, Secret, WriteError};
use drover_pki::{JoinToken, Role};
use serde_json::json;
use std::io::ErrorKind;
use std::path::Path;

/// `drover cluster secrets`.
pub(crate) fn create(context: &CommandContext, dir: &Path) -> Result<Exit, Failure> {
    let failed = |exit| Failure::new(exit, "no secrets were written");
    let key = AuthorityKey::generate().map_err(|error| failed(Exit::Failed).caused_by(&error))?;
    key.write_secrets(dir).map_err(|error| {
        let mut failure = failed(Exit::Usage).caused_by(&error).remedy("run the command again with another directory");
        if let WriteError::Exists(paths) = error {
            failure.because.extend(paths.iter().map(|path| format!("{} exists", path.display())));
        }
        failure
    })?;
    let [authority, master, agent] = FILES.map(|name| dir.join(name).display().to_string());
    let [master_id, agent_id] = [Role::Master, Role::Agent].map(|role| key.token(role).id());
    let value = json!({
        "apiVersion": "drover/v1",
        "authority": {"file": authority},
        "masterToken": {"file": master, "id": master_id},
        "agentToken": {"file": agent, "id": agent_id},
    });
    context.screen.object(&value, &dir.display().to_string(), || {
        format!(
            "{authority}\n  for the first master: drover cluster init --authority-file FILE\n\
             {master} (token {master_id})\n  for the other masters: drover node join --wait --role master --token-file FILE --master HOST\n\
             {agent} (token {agent_id})\n  for agents: drover node join --wait --token-file FILE --master HOST\n"
        )
    })?;
    Ok(Exit::Ok)
}

/// Reads the file with the key of an authority.
pub(crate) fn read_authority(file: &Path) -> Result<AuthorityKey, AttemptError> {
    let remedy = "drover cluster secrets DIR   # once for the whole cluster; this machine needs DIR/authority";
    read(file, "the authority", remedy, |secret| match secret {
        Secret::Authority(key) => Some(*key),
        _ => None,
    })
}

/// Reads the file with a join token for this role.
pub(crate) fn read_token(file: &Path, role: Role) -> Result<JoinToken, AttemptError> {
    let remedy = format!(
        "use the file {role}-token of `drover cluster secrets`, or the output of `drover token create --role {role}` on a master"
    );
    read(file, "the token", &remedy, |secret| match secret {
        Secret::Token(token) => Some(token),
        _ => None,
    })
}

/// The error is temporary if the file is missing or empty: a secret store or an operator may not have written it yet.
fn read<T>(file: &Path, wanted: &str, remedy: &str, select: impl FnOnce(Secret) -> Option<T>) -> Result<T, AttemptError> {
    let failure = Failure::new(Exit::Usage, format!("{wanted} cannot be read from {}", file.display())).remedy(remedy);
    let secret = match std::fs::read(file) {
        Ok(bytes) => Secret::parse(&bytes),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(AttemptError::Temporary(vec![failure.because("the file does not exist")]));
        }
        Err(error) => return Err(failure.caused_by(&error).into()),
    };
    let content = match secret {
        Secret::Empty => return Err(AttemptError::Temporary(vec![failure.because("the file is empty")])),
        Secret::Authority(_) => "it contains the authority, which is only for `drover cluster init --authority-file`",
        Secret::Token(_) => "it contains a join token, which is for `drover node join --token-file`",
        Secret::Unknown => {
            "it does not contain one complete line that starts with \"drover1\"; is it cut off, or still encrypted?"
        }
    };
    select(secret).ok_or_else(|| failure.because(content).into())
}

//! The Unix socket of the API. Root and the members of the group `drover` can connect, and have full access. Only the file mode of the
//! socket enforces this.
//!
//! The name of the user is recorded with each change. So the service must not use `PrivateUsers=`, which would hide it.

use crate::api_listener::serve;
use crate::connections::{BACKLOG, ConnectionLimiter, accepted};
use crate::http::{Api, Origin};
use anyhow::{Context, bail};
use nix::unistd::{Group, Uid, User, chown, getegid, geteuid};
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tokio_util::sync::CancellationToken;

/// The group whose members have access.
const GROUP: &str = "drover";

/// The open socket.
pub(crate) struct ApiSocket(UnixListener);

/// Opens the socket. Replaces a socket file that an earlier master has left. Fails if another master is listening on it.
pub(crate) fn open(path: &Path) -> anyhow::Result<ApiSocket> {
    let doing = || format!("cannot listen on {} ([master] api_socket)", path.display());
    if let Some(dir) = path.parent()
        && !dir.exists()
    {
        // Other users must not be able to write there, because they could replace the socket.
        std::fs::DirBuilder::new().recursive(true).mode(0o755).create(dir).with_context(doing)?;
    }
    let bind = || -> io::Result<UnixSocket> {
        let socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
        Ok(socket)
    };
    let socket = match bind() {
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            if std::os::unix::net::UnixStream::connect(path).is_ok() {
                bail!("{}: another master listens there", doing());
            }
            std::fs::remove_file(path).with_context(doing)?;
            bind().with_context(doing)?
        }
        other => other.with_context(doing)?,
    };
    // Clients cannot connect before the socket listens, so the mode is set in time. If a member of the group runs a master as a normal user,
    // the socket is for that user only.
    let is_service = |group: &Group| geteuid().is_root() || getegid() == group.gid;
    let group = Group::from_name(GROUP).ok().flatten().filter(is_service);
    // The service is not allowed to call chown(2). It does not need to, because its files belong to the group already.
    let belongs_to_group = group.is_some_and(|group| getegid() == group.gid || chown(path, None, Some(group.gid)).is_ok());
    let mode = if belongs_to_group { 0o660 } else { 0o600 };
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).with_context(doing)?;
    Ok(ApiSocket(socket.listen(BACKLOG).with_context(doing)?))
}

impl ApiSocket {
    /// Accepts connections until `shutdown`. They have a limit of their own, so that clients on the network cannot lock out an administrator.
    pub(crate) async fn run(self, api: Arc<Api>, shutdown: CancellationToken) {
        let limits = api.config.limits;
        let limiter = ConnectionLimiter::new("socket", limits.connections, limits.connections);
        loop {
            let next = tokio::select! {
                () = shutdown.cancelled() => return,
                next = self.0.accept() => next,
            };
            let Some((stream, _)) = accepted(next).await else { continue };
            let Ok(permit) = limiter.try_acquire(Ipv4Addr::LOCALHOST.into()) else { continue };
            let (api, shutdown) = (Arc::clone(&api), shutdown.clone());
            tokio::spawn(async move {
                let user = user_of(&stream).await.unwrap_or_else(|| "unknown".to_owned());
                let origin = Origin::Socket(format!("{user}@{}", api.config.name).into());
                serve(Box::new(stream), api, origin, shutdown).await;
                drop(permit);
            });
        }
    }
}

/// The name of the peer's user, or the user id if the name contains characters that are not allowed in headers.
async fn user_of(stream: &UnixStream) -> Option<String> {
    let uid = Uid::from_raw(stream.peer_cred().ok()?.uid());
    // Looking up names may take long if they come from the network.
    let user = tokio::task::spawn_blocking(move || User::from_uid(uid).ok().flatten()).await.ok()?;
    let is_plain = |name: &String| !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b));
    Some(user.map(|user| user.name).filter(is_plain).unwrap_or_else(|| uid.to_string()))
}

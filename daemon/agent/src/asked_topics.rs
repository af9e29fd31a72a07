//! What the node's programs have asked for. Its DNS server, its resolver and the watchers of local units send each
//! [topic](Topic) as a datagram, and find the result in the node's copy of the services.

use drover_core::decide::services::{Services, ServicesRevision, Topic};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::UnixDatagram;
use tokio::sync::watch;
use tokio::time::Instant;

/// The socket, beside the copy.
const SOCKET: &str = "topics.sock";

/// So many topics may have no result. Queries for arbitrary names therefore displace at most a quarter of those that exist.
const EMPTY_MAX: usize = Topic::ASKED_MAX / 4;

/// Each message to the leader has all topics, so the next one waits for this long for each.
const PAUSE_PER_TOPIC: Duration = Duration::from_micros(200);

/// Asks the agent for topics.
#[derive(Debug)]
pub struct Asker(PathBuf);

impl Asker {
    /// `names`: the directory with the node's `services.json`.
    pub fn new(names: &Path) -> Self {
        Self(names.join(SOCKET))
    }

    /// Never waits. Returns whether the agent gets it.
    pub fn ask(&self, topic: &Topic) -> bool {
        let socket = std::os::unix::net::UnixDatagram::unbound();
        socket.is_ok_and(|it| it.set_nonblocking(true).and_then(|()| it.send_to(topic.as_str().as_bytes(), &self.0)).is_ok())
    }
}

/// Returns the topics, at first those of the saved copy. A Tokio task updates them until the receiver is dropped.
pub(crate) fn listen(
    names: &Path,
    services: watch::Receiver<ServicesRevision>,
) -> io::Result<watch::Receiver<BTreeSet<Topic>>> {
    let path = names.join(SOCKET);
    // If it cannot be removed, it cannot be bound either.
    fs::remove_file(&path).ok();
    let socket = UnixDatagram::bind(&path)?;
    // The resolver has another user. No others get through the agent's directory.
    fs::set_permissions(&path, Permissions::from_mode(0o666))?;
    let mut oldest_first = asked_before(&services.borrow().services);
    let (sender, topics) = watch::channel(oldest_first.iter().cloned().collect());
    tokio::spawn(async move {
        let (mut datagram, mut has_changed, mut next_at) = ([0; Topic::BYTES_MAX + 1], false, Instant::now());
        loop {
            tokio::select! {
                () = sender.closed() => return,
                received = socket.recv(&mut datagram) => {
                    let text = received.ok().and_then(|length| str::from_utf8(&datagram[..length]).ok());
                    let Some(topic) = text.and_then(Topic::parse) else { continue };
                    has_changed |= add(&mut oldest_first, topic, &services.borrow().services);
                }
                () = tokio::time::sleep_until(next_at), if has_changed => {
                    sender.send_replace(oldest_first.iter().cloned().collect());
                    (has_changed, next_at) = (false, Instant::now() + PAUSE_PER_TOPIC * oldest_first.len() as u32);
                }
            }
        }
    });
    Ok(topics)
}

/// The leader adds the lists of nodes by itself, for as long as the node needs them. A program that wants one asks again.
fn asked_before(saved: &Services) -> Vec<Topic> {
    let lists = [Topic::nodes(), Topic::public_nodes()];
    saved.topics.keys().filter(|topic| !lists.contains(topic)).take(Topic::ASKED_MAX).cloned().collect()
}

/// Returns whether the topic is new.
fn add(oldest_first: &mut Vec<Topic>, topic: Topic, services: &Services) -> bool {
    let known = oldest_first.iter().position(|known| *known == topic);
    let displaced = known.or_else(|| {
        let is_empty = |topic: &Topic| services.topics.get(topic) != Some(&true);
        match oldest_first.iter().filter(|topic| is_empty(topic)).count() >= EMPTY_MAX {
            true => oldest_first.iter().position(is_empty),
            false => (oldest_first.len() >= Topic::ASKED_MAX).then_some(0),
        }
    });
    if let Some(index) = displaced {
        oldest_first.remove(index);
    }
    oldest_first.push(topic);
    known.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_agent_does_not_ask_for_all_nodes_because_it_has_had_them() {
        let mut saved = Services::default();
        [Topic::nodes(), Topic::public_nodes(), Topic::app("db")]
            .into_iter()
            .for_each(|topic| _ = saved.topics.insert(topic, true));
        assert_eq!(asked_before(&saved), [Topic::app("db")]);
    }

    #[test]
    fn neither_arbitrary_nor_many_names_displace_one_that_is_in_use() {
        let (mut asked, mut services, used) = (Vec::new(), Services::default(), Topic::app("db"));
        services.topics.insert(used.clone(), true);
        assert!(add(&mut asked, used.clone(), &services));
        let names = || (0..Topic::ASKED_MAX + 10).map(|number| Topic::app(&number.to_string()));
        names().for_each(|topic| _ = add(&mut asked, topic, &services));
        assert_eq!((&asked[0], asked.len()), (&used, EMPTY_MAX + 1));
        for topic in names() {
            services.topics.insert(topic.clone(), true);
            add(&mut asked, topic, &services);
            assert!(!add(&mut asked, used.clone(), &services));
        }
        assert!(asked.len() == Topic::ASKED_MAX && !asked.contains(&Topic::app("0")));
        names().for_each(|topic| _ = add(&mut asked, topic.below(), &services));
        assert_eq!(asked.iter().filter(|topic| services.topics.contains_key(*topic)).count(), Topic::ASKED_MAX - EMPTY_MAX);
    }
}

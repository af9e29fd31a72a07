//! Masters with slow connections: large messages must not cause elections.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use drover_consensus::{ProposeError, Settings};
use drover_core::model::cluster::join_token::NodeRole;
use drover_core::model::ids::{Role, TaskId};
use drover_core::model::time::Timestamp;
use drover_core::state::{Command, Rejection};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::{Machine, SETTINGS, leader, soon, three_at, weight};

/// Bytes that are forwarded at a time.
const PIECE: usize = 16 << 10;

#[derive(Clone, Copy)]
struct Link {
    bytes_per_second: f64,
    latency: Duration,
}

/// 20 Mbit/s: a megabyte takes 0.4 s, and a follower of [`SETTINGS`] waits for 0.6 s to 0.8 s before it starts an election.
const SLOW: Link = Link { bytes_per_second: 2.5e6, latency: Duration::from_millis(5) };

impl Link {
    /// Starts a proxy with the properties of the link. Its connections share the bandwidth. Returns its address.
    fn before(self, target: SocketAddr) -> String {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let begin = listener.local_addr().unwrap().to_string();
        let listener = TcpListener::from_std(listener).unwrap();
        let free = [Arc::new(Mutex::new(Instant::now())), Arc::new(Mutex::new(Instant::now()))];
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let [there, back] = free.clone();
                tokio::spawn(async move {
                    // If the target is not listening, the connection is closed.
                    let Ok(far) = TcpStream::connect(target).await else { return };
                    let ((near_from, near_to), (far_from, far_to)) = (near.into_split(), far.into_split());
                    tokio::join!(self.forward(near_from, far_to, &there), self.forward(far_from, near_to, &back));
                });
            }
        });
        begin
    }

    /// `free`: when the bandwidth in this direction is available again.
    async fn forward(self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf, free: &Mutex<Instant>) {
        let (sent, mut arriving) = mpsc::channel::<(Instant, Vec<u8>)>(64);
        let reading = async move {
            let mut piece = vec![0; PIECE];
            while let Ok(count @ 1..) = from.read(&mut piece).await {
                let gone = {
                    let mut free = free.lock().unwrap();
                    *free = free.max(Instant::now()) + Duration::from_secs_f64(count as f64 / self.bytes_per_second);
                    *free
                };
                sleep_until(gone).await;
                if sent.send((gone + self.latency, piece[..count].to_vec())).await.is_err() {
                    return;
                }
            }
        };
        let writing = async move {
            while let Some((at, piece)) = arriving.recv().await {
                sleep_until(at).await;
                if to.write_all(&piece).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(reading, writing);
    }
}

/// A command of this size that changes nothing.
fn large(bytes: usize) -> Command {
    Command::KillTask { task: TaskId::new("there-is-none"), why: "x".repeat(bytes), at: Timestamp(0) }
}

/// A command that makes the state larger by this size.
fn grow_state(number: usize, bytes: usize) -> Command {
    let role = Role::new(format!("{number}{}", "x".repeat(bytes)));
    Command::SetRoleWeight { role, weight_milli: 1, at: Timestamp(0) }
}

/// Proposes a command to the leader until it is applied: on a busy machine the leader may change. Returns the index of its entry.
async fn apply(machines: &[Machine], command: Command) -> u64 {
    soon("a command is applied", async {
        loop {
            let leading = &machines[leader(machines).await];
            match leading.consensus().propose(command.clone()).await {
                Ok(index) => return index,
                // The leader has just changed.
                Err(ProposeError::NotLeader { .. }) => tokio::task::yield_now().await,
                Err(ProposeError::Unavailable) => {}
                Err(error) => panic!("{error}"),
            }
        }
    })
    .await
}

/// Writes until the leader's log is purged beyond the entry `seen`. Returns the last purged index.
pub(super) async fn has_purged(machines: &[Machine], seen: u64) -> u64 {
    soon("the log is purged", async {
        loop {
            match machines[leader(machines).await].consensus().metrics().purged_index {
                Some(purged) if purged > seen => return purged,
                _ => apply(machines, weight(1)).await,
            };
        }
    })
    .await
}

/// Proposes a large command, and returns how long that took. Checks that no other master was elected.
async fn write_large(machines: &[Machine], bytes: usize) -> Duration {
    let consensus = machines[leader(machines).await].consensus();
    let (term, started_at) = (consensus.metrics().term, Instant::now());
    let result = consensus.propose(large(bytes)).await;
    assert!(matches!(result, Err(ProposeError::Rejected(Rejection::NotFound(_)))), "the entry was committed: {result:?}");
    let took = started_at.elapsed();
    let index = consensus.propose(weight(1)).await.unwrap();
    for machine in machines {
        machine.has_applied(index).await;
    }
    assert_eq!(consensus.metrics().term, term, "no other master was elected");
    took
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_entry_over_slow_links_causes_no_election() {
    let machines = three_at(SETTINGS, |address| SLOW.before(address)).await;
    let took = write_large(&machines, 4 << 20).await;
    assert!(took > SETTINGS.election_timeout * 2, "it took only {took:?}, so this test shows nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_needs_a_large_snapshot_gets_it() {
    let settings = Settings { snapshot_every: 50, ..SETTINGS };
    let mut machines = three_at(settings, |address| SLOW.before(address)).await;
    let leading = leader(&machines).await;
    let absent = (leading + 1) % 3;
    let seen = *machines[absent].consensus().applied().borrow();
    machines[absent].stop().await;
    for number in 0..4 {
        apply(&machines, grow_state(number, 1 << 20)).await;
    }
    for at in 0..120 {
        apply(&machines, weight(at)).await;
    }
    has_purged(&machines, seen).await;
    let term = machines[leader(&machines).await].consensus().metrics().term;
    machines[absent].start().await.unwrap();
    let index = apply(&machines, weight(7)).await;
    machines[absent].has_applied(index).await;
    assert_eq!(machines[absent].consensus().metrics().term, term, "its return or the snapshot has caused an election");
}

/// The load of a cluster across two sites. `./check full` runs it by itself, because other tests would starve its masters.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute"]
async fn ten_megabytes_and_a_master_with_a_large_state_to_fetch_pass_over_100_mbit() {
    let link = Link { bytes_per_second: 12.5e6, latency: Duration::from_millis(20) };
    // The first large snapshot is due when the state is complete. An unoptimised build needs seconds for each.
    let settings = Settings { snapshot_every: 400, snapshot_every_bytes: 110_000_000, ..Settings::DEFAULT };
    let machines = three_at(settings, |address| link.before(address)).await;
    println!("10 MB acknowledged after {:?}", write_large(&machines, 10_000_000).await);

    let leading = leader(&machines).await;
    let consensus = machines[leading].consensus().clone();
    // As many entries as the log keeps after a snapshot, so that the new master cannot do without it.
    for at in 0..400 {
        consensus.propose(weight(at)).await.unwrap();
    }
    for number in 0..100 {
        consensus.propose(grow_state(number, 1_000_000)).await.unwrap();
    }
    has_purged(&machines, 100).await;
    let (term, started_at) = (consensus.metrics().term, Instant::now());
    let token = machines[leading].token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let joined = async {
        let joining = Machine::join_at(&machines[leading], &token, "n4", |address| link.before(address)).await;
        joining.votes().await;
        joining
    };
    tokio::pin!(joined);
    let (mut writes, mut longest) = (0, Duration::ZERO);
    let _joined = loop {
        let write = async {
            let started_at = Instant::now();
            consensus.propose(weight(writes)).await.unwrap();
            started_at.elapsed()
        };
        tokio::select! {
            joined = &mut joined => break joined,
            took = write => longest = longest.max(took),
        }
        writes += 1;
    };
    println!("100 MB of state: a vote after {:?}; {writes} concurrent writes, the longest {longest:?}", started_at.elapsed());
    assert_eq!(consensus.metrics().term, term, "no other master was elected");
}

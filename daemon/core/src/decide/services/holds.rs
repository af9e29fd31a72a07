//! For which apps an edge holds the requests that no instance can take, in place of responding with 503.
//!
//! ```text
//!  no hold ── its last instance is stopped on purpose ──▶ hold ── an instance takes requests, and some seconds pass ──▶ no hold
//!                                                          └── an instance fails, none is wanted, or none comes in time ──▶ no hold
//! ```
//! The leader sends the [gaps](Services::gaps), and each edge remembers when it has seen a gap begin. An edge that has missed the stop, for
//! example because it has rebooted together with the instance, counts from the time when it learns of the gap.

use super::{Gap, InstanceState, Service, Services};
use crate::model::ids::AppId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a request is held at most, and how long a hold lasts after the old instance has terminated.
pub const HOLD_MAX: Duration = Duration::from_secs(30);

/// How long an edge may need to reach a new instance. WireGuard repeats the first handshake with its node after 5 s.
const TUNNEL_TIME: Duration = Duration::from_secs(10);

/// The holds of an edge.
#[derive(Debug, Clone, Default)]
pub struct Holds {
    /// The services of the last update.
    services: Arc<Services>,
    /// The end of each hold, by the monotonic clock.
    ends: BTreeMap<AppId, Duration>,
}

impl Holds {
    /// Whether the requests of an app are held.
    pub fn contains(&self, app: &AppId) -> bool {
        self.ends.contains_key(app)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Follows the services and the time.
    pub fn update(&mut self, services: &Arc<Services>, now: Duration) {
        // The old instance may take long to stop.
        self.ends.retain(|app, end| *end > now || self.services.gaps.get(app).is_some_and(|gap| gap.is_planned));
        let before = std::mem::replace(&mut self.services, Arc::clone(services));
        if Arc::ptr_eq(&before, services) {
            return;
        }
        self.ends.retain(|app, _| services.apps.contains_key(app));
        for (app, service) in &services.apps {
            let (old, gaps) = (before.apps.get(app), (before.gaps.get(app), services.gaps.get(app)));
            if old.is_some_and(|old| Arc::ptr_eq(old, service)) && gaps.0 == gaps.1 {
                continue;
            }
            let end = next_end(self.ends.remove(app), gaps, old.map(|old| &**old), service, now);
            self.ends.extend(end.map(|end| (app.clone(), end)));
        }
    }
}

/// The end of an app's hold after a change of its gap or of its service.
fn next_end(
    end: Option<Duration>,
    gaps: (Option<&Gap>, Option<&Gap>),
    old: Option<&Service>,
    service: &Service,
    now: Duration,
) -> Option<Duration> {
    let mut ready = service.instances.iter().filter(|(_, instance)| instance.state == InstanceState::Ready).peekable();
    // An app that was suspended had no instance to miss.
    let may_have_missed_stop = old.is_none_or(|old| old.instances.values().any(|it| it.state == InstanceState::Ready));
    match gaps {
        (None, Some(gap)) => (gap.is_planned || (gap.follows_stop && may_have_missed_stop)).then_some(now + HOLD_MAX),
        (Some(before), Some(gap)) if gap.failed_at > before.failed_at => None,
        (Some(before), Some(gap)) if before.is_planned && !gap.is_planned => end.map(|_| now + HOLD_MAX),
        (Some(_), Some(_)) => end,
        (_, None) if ready.peek().is_none() => None,
        (Some(_), None) if end.is_some() => Some(now + TUNNEL_TIME),
        (_, None) => {
            let is_new = |task, instance| old.is_some_and(|old| old.instances.get(task) != Some(instance));
            let needs_tunnel = ready.any(|(task, instance)| instance.cluster_address().is_some() && is_new(task, instance));
            if needs_tunnel { Some(now + TUNNEL_TIME) } else { end }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::services::{OwnNetwork, ServiceInstance};
    use crate::model::ids::TaskId;
    use crate::model::time::Timestamp;

    /// Each step is a second and what the services say from then on. `+` follows the steps after which requests are held.
    fn check(story: &str) {
        let (app, mut holds, mut failed_at) = (AppId::parse("/web").unwrap(), Holds::default(), Timestamp(0));
        for step in story.split(' ') {
            let (second, word) = step.trim_end_matches('+').split_once(':').unwrap();
            let (mut services, mut service) = (Services::default(), Service::default());
            failed_at.0 += i64::from(word == "fails");
            let mut instance = ServiceInstance::new([10, 0, 0, 1].into(), Vec::new(), InstanceState::Ready);
            instance.own = (word == "tunnel").then(|| OwnNetwork { address: Some([10, 208, 0, 2].into()), ports: Vec::new() });
            match word {
                "ready" | "tunnel" => _ = service.instances.insert(TaskId::new(word), instance),
                "stops" | "stopped" | "starts" | "fails" => {
                    _ = services
                        .gaps
                        .insert(app.clone(), Gap { is_planned: word == "stops", follows_stop: word == "stopped", failed_at })
                }
                _ => assert_eq!(word, "suspended"),
            }
            services.apps.insert(app.clone(), Arc::new(service));
            holds.update(&Arc::new(services), Duration::from_secs(second.parse().unwrap()));
            assert_eq!(holds.contains(&app), step.ends_with('+'), "{step} of {story}");
        }
    }

    #[test]
    fn only_a_planned_gap_is_held_and_not_for_long() {
        check("0:ready 1:stops+ 9:starts+ 20:ready+ 29:ready+ 30:ready");
        check("0:ready 1:stops+ 9:starts+ 38:starts+ 39:starts 40:ready");
        check("0:ready 1:stops+ 31:stops+ 32:starts+ 61:starts+ 62:starts");
        check("0:ready 1:stops+ 2:starts+ 3:fails 4:starts");
        check("0:ready 1:stops+ 2:ready+ 3:fails");
        check("0:ready 1:stops+ 2:suspended");
        check("0:ready 1:fails 2:stops 3:starts");
        check("0:ready 1:fails 2:ready 3:stops+ 4:starts+");
    }

    #[test]
    fn an_edge_that_has_missed_the_stop_holds_too() {
        check("0:stopped+ 5:ready+ 15:ready");
        check("0:stopped+ 29:stopped+ 30:stopped 31:stopped");
        check("0:ready 1:stopped+ 2:fails");
        check("0:suspended 1:stopped");
    }

    #[test]
    fn requests_wait_for_the_tunnel_to_a_new_instance() {
        check("0:starts 1:tunnel+ 10:tunnel+ 11:tunnel");
        check("0:ready 1:tunnel+ 2:fails");
        check("0:tunnel");
    }
}

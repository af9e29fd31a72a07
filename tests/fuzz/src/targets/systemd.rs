//! Messages of systemd and entries of journald.

use crate::fixture;
use crate::input::check_round_trip;
use drover_api::agent::LogLine;
use drover_api::drover::LogItem;
use drover_core::node::unit::{Ledger, is_unit_of_a_task};
use drover_core::node::{AgentState, Completion, Input};
use drover_systemd::fuzzing::{self, Parsed};
use std::convert::Infallible;

/// An invalid message is ignored, and a valid one contains changes that an agent can handle.
pub(super) fn dbus(bytes: &[u8]) {
    let mut parts = bytes.splitn(5, |byte| *byte == b'\n');
    let mut text = || std::str::from_utf8(parts.next()?).ok();
    let (Some(interface), Some(member), Some(path), Some(signature)) = (text(), text(), text(), text()) else { return };
    let Some(parsed) = fuzzing::message(interface, member, path, signature, parts.next().unwrap_or_default()) else { return };
    let mut agent = AgentState::new(Ledger::default(), fixture::facts(), "boot".into(), None, fixture::after(0));
    let mut handle = |input| {
        agent.handle(input, fixture::after(1)).expect("only assignments can be rejected");
        agent.reconcile_if_due(fixture::after(20));
        let Ok(_effects) = agent.persist(|_, _| Ok::<_, Infallible>(()));
    };
    handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: Vec::new() }));
    match parsed {
        Parsed::Signal(changes) => {
            assert!(
                changes.units.keys().all(|unit| is_unit_of_a_task(unit)),
                "{:?} are not all units of tasks",
                changes.units.keys()
            );
            handle(Input::UnitsChanged { units: changes.units, must_relist: changes.must_relist });
        }
        Parsed::Listed(units) => handle(Input::Completed(Completion::Listed { units: Some(units) })),
        Parsed::Observed(unit) => {
            let hex = unit.invocation.as_deref().unwrap_or_default();
            assert!(hex.len() % 2 == 0 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()), "invocation {hex:?}");
            let name = unit.name.clone();
            handle(Input::Completed(Completion::Observed { unit: name, outcome: Ok(Some(unit)) }));
        }
        Parsed::Unreadable => {}
    }
}

/// Each entry reaches the client unchanged, and together they contain the result of a unit.
pub(super) fn journal(bytes: &[u8]) {
    let mut entries: Vec<Vec<(&str, &[u8])>> = vec![Vec::new()];
    for line in bytes.split(|byte| *byte == b'\n') {
        if line.is_empty() {
            entries.push(Vec::new());
        } else if let Some(at) = line.iter().position(|byte| *byte == b'=')
            && let Ok(name) = std::str::from_utf8(&line[..at])
        {
            entries.last_mut().expect("the list is never empty").push((name, &line[at + 1..]));
        }
    }
    for fields in &entries {
        let stamp = fields.iter().find(|(name, _)| *name == "__REALTIME_TIMESTAMP").map_or(&b""[..], |(_, value)| value);
        let at_us = std::str::from_utf8(stamp).ok().and_then(|stamp| stamp.parse().ok()).unwrap_or(1_714_564_800_000_001);
        let Some(entry) = fuzzing::journal_entry(at_us, fields) else { continue };
        // Of several, the last counts.
        if let Some((_, written)) = fields.iter().rfind(|(name, _)| *name == "MESSAGE") {
            assert_eq!(entry.message, String::from_utf8_lossy(written));
            assert_eq!(entry.bytes.as_deref().unwrap_or(entry.message.as_bytes()), *written);
        }
        let line = drover_agent::to_line(entry, "n1");
        assert!(line.priority <= 7, "priority {}", line.priority);
        assert!(line.at_us < 1000, "{} us within a millisecond", line.at_us);
        let sent = serde_json::to_vec(&line).expect("a line can be sent");
        assert!(!sent.contains(&b'\n'), "a message must be a single line");
        assert_eq!(
            check_round_trip::<LogLine>(&sent),
            Some(line.clone()),
            "the leader must be able to read the message of the agent"
        );
        let returned = serde_json::to_vec(&LogItem::Entry(line.into())).expect("an entry can be sent");
        assert!(
            matches!(check_round_trip::<LogItem>(&returned), Some(LogItem::Entry(_))),
            "the client must be able to read the entry"
        );
    }
    fuzzing::unit_result(&entries);
}

//! Entry points for the fuzzer (`drover-fuzz`): parse messages of systemd and journald from bytes, as this crate does, without
//! a bus and a journal.

use crate::changes::{UnitChanges, changes_in, observed};
use crate::journal::{self, Entry};
use crate::value::Properties;
use crate::{bus, names};
use drover_core::node::unit::{JournalResult, ListedUnit, ObservedUnit};
use zbus::message::Message;
use zbus::wire::LE;
use zbus::wire::serialized::{Context, Data};
use zbus::{Signature, Structure};

/// A parsed message.
#[derive(Debug)]
pub enum Parsed {
    /// A signal, with the changes that it reports.
    Signal(UnitChanges),
    /// The units in a list.
    Listed(Vec<ListedUnit>),
    /// A unit with its properties.
    Observed(Box<ObservedUnit>),
    /// The message does not have the documented type. The agent then lists all units again.
    Unreadable,
}

/// Parses a message of systemd about the object `path`: the signal `member` of `interface`, or the reply to a call, with the
/// member `ListUnits` or `GetAll`. `signature` and `body` have the format of D-Bus, little-endian. `None` if they are not a
/// valid message.
pub fn message(interface: &str, member: &str, path: &str, signature: &str, body: &[u8]) -> Option<Parsed> {
    let signature = Signature::try_from(format!("({signature})").as_str()).ok()?;
    let data = Data::new(body, Context::new(LE, 0));
    let (body, _): (Structure<'_>, usize) = data.deserialize_for_dynamic_signature(&signature).ok()?;
    let message = Message::signal(path, interface, member).build(&body).ok()?;
    let read = match member {
        "ListUnits" => bus::listed(&message).map(Parsed::Listed),
        "GetAll" => message.body().deserialize::<Properties>().map(|properties| {
            let unit = names::unit_of(path).unwrap_or_default();
            Parsed::Observed(Box::new(observed(&unit, &properties)))
        }),
        _ => changes_in(&message).map(Parsed::Signal),
    };
    Some(read.unwrap_or(Parsed::Unreadable))
}

/// The unit of an object path, if it is one.
pub fn unit_of(path: &str) -> Option<String> {
    names::unit_of(path)
}

/// The object path of a unit.
pub fn path_of(unit: &str) -> String {
    names::path_of(unit)
}

/// Parses a task's journal entry from its fields; `None` if it is not from a task.
pub fn journal_entry(at_us: u64, fields: &[(&str, &[u8])]) -> Option<Entry> {
    journal::entry_of(at_us, fields)
}

/// Finds the result of a unit in systemd's own journal entries.
pub fn unit_result(entries: &[Vec<(&str, &[u8])>]) -> JournalResult {
    journal::unit_result_in(entries)
}

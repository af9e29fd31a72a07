//! The slots of a job: the union of its schedules, and when each is due.

use crate::model::jobs::job::{Job, Trigger};
use crate::model::jobs::schedule::Schedule;
use crate::model::time::{Millis, Timestamp};
use itertools::Itertools;

/// Up to this number, a slot that several schedules share is counted once.
const COUNTED_EXACTLY_MAX: usize = 1000;

impl Job {
    /// All its schedules; none unless its trigger is one.
    pub fn schedules(&self) -> impl Iterator<Item = &Schedule> {
        let (first, more) = match &self.trigger {
            Trigger::Schedule(first) => (Some(first), self.policies.more_schedules.as_slice()),
            Trigger::Parents(_) => (None, [].as_slice()),
        };
        first.into_iter().chain(more)
    }

    /// The first slot at or after `t`.
    pub fn slot_at_or_after(&self, t: Timestamp) -> Option<Timestamp> {
        self.schedules().filter_map(|schedule| schedule.slot_at_or_after(t)).min()
    }

    /// The first slot after `t`.
    pub fn slot_after(&self, t: Timestamp) -> Option<Timestamp> {
        self.schedules().filter_map(|schedule| schedule.slot_after(t)).min()
    }

    /// The slots at or before `t`, newest first.
    pub fn slots_back_from(&self, t: Timestamp) -> impl Iterator<Item = Timestamp> {
        let mut heads = self.schedules().map(|schedule| (schedule, schedule.latest_slot_at_or_before(t))).collect_vec();
        std::iter::from_fn(move || {
            let newest = heads.iter().filter_map(|(_, slot)| *slot).max()?;
            for (schedule, slot) in heads.iter_mut().filter(|(_, slot)| *slot == Some(newest)) {
                *slot = schedule.latest_slot_at_or_before(newest - Millis(1));
            }
            Some(newest)
        })
    }

    /// The number of slots from `first` to `last`, including both. The time does not depend on that number. With several schedules
    /// and more than 1000 slots, the result is an upper limit.
    pub fn count_slots(&self, first: Timestamp, last: Timestamp) -> u64 {
        let exactly_max = if self.policies.more_schedules.is_empty() { 2 } else { COUNTED_EXACTLY_MAX };
        let mut slots = self.slots_back_from(last).take_while(|slot| *slot >= first);
        let newest = slots.by_ref().take(exactly_max).count() as u64;
        let older = |until: Timestamp| -> u64 { self.schedules().map(|one| one.count_slots(first, until + Millis(1))).sum() };
        newest + slots.next().map_or(0, |until| older(until).max(1))
    }

    /// The part of its `spread` by which each slot is delayed. It only depends on the name, and must be the same in every release.
    pub fn start_delay(&self) -> Millis {
        let Some(spread) = self.policies.spread else { return Millis(0) };
        // FNV-1a, and the last step of SplitMix64, because names often differ only in their last character.
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let hash = self.name.as_str().bytes().fold(0xcbf2_9ce4_8422_2325, step);
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Millis((hash ^ (hash >> 31)).checked_rem(spread.0).unwrap_or(0))
    }

    /// When a slot is due.
    pub fn due_at(&self, slot: Timestamp) -> Timestamp {
        slot + self.start_delay()
    }
}

//! Which of the numbers from 0 are free, and which has been unused for longest. They stand for the subnets of a range and for the
//! addresses of a subnet.

use serde::{Deserialize, Serialize};

/// Its size only depends on how many numbers have been released.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbers {
    /// Neither this number nor a higher one has been used.
    next: u32,
    /// The free numbers below `next`, the longest unused first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    released: Vec<u32>,
}

impl Numbers {
    /// How many are in use.
    pub(crate) fn used(&self) -> u32 {
        self.next.saturating_sub(self.released.len() as u32)
    }

    pub(crate) fn is_free(&self, number: u32) -> bool {
        number >= self.next || self.released.contains(&number)
    }

    /// The free numbers below `count`, the longest unused first.
    pub(crate) fn free(&self, count: u32) -> impl Iterator<Item = u32> {
        (self.next..count).chain(self.released.iter().copied().filter(move |number| *number < count))
    }

    pub(crate) fn take(&mut self, number: u32) {
        if number < self.next {
            self.released.retain(|free| *free != number);
            return;
        }
        // The commands that were to take those in between have been rejected.
        self.released = (self.next..number).chain(std::mem::take(&mut self.released)).collect();
        self.next = number + 1;
    }

    /// Puts up to `skipped` of the unused numbers below `count` behind the others, but at most half of them.
    pub(crate) fn skip(&mut self, skipped: u32, count: u32) {
        let next = self.next + skipped.min(count.saturating_sub(self.next) / 2);
        self.released.extend(self.next..next);
        self.next = next;
    }

    pub(crate) fn release(&mut self, number: u32) {
        if !self.is_free(number) {
            self.released.push(number);
        }
    }
}

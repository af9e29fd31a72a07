//! The random numbers of a run. All of them come from its seed.

use oorandom::Rand64;

/// A seeded random number generator.
#[derive(Debug, Clone)]
pub(crate) struct Rng(Rand64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Rand64::new(u128::from(seed)))
    }

    /// A number in `low..=high`.
    pub(crate) fn range(&mut self, low: u64, high: u64) -> u64 {
        low + self.0.rand_u64() % (high - low + 1)
    }

    pub(crate) fn below(&mut self, count: usize) -> usize {
        self.range(0, count as u64 - 1) as usize
    }

    /// True with a probability of `per_mille` / 1000.
    pub(crate) fn chance(&mut self, per_mille: u64) -> bool {
        self.range(0, 999) < per_mille
    }

    pub(crate) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}

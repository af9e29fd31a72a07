//! Sums of scalar resources that stay exact. What was added can be subtracted again, even if an agent reports the largest
//! possible amounts.

use crate::model::tasks::resources::{CustomResources, Scalars};

/// A sum of [`Scalars`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResourceSum {
    cpus_milli: u128,
    mem_bytes: u128,
    disk_bytes: u128,
    gpus: u128,
    /// Only numbers. Their limit is so low that the sum of millions of agents is exact.
    custom: CustomResources,
}

impl ResourceSum {
    pub(crate) fn add(&mut self, amounts: &Scalars) {
        self.cpus_milli += u128::from(amounts.cpus_milli);
        self.mem_bytes += u128::from(amounts.mem_bytes);
        self.disk_bytes += u128::from(amounts.disk_bytes);
        self.gpus += u128::from(amounts.gpus);
        self.custom.add_numbers(&amounts.custom);
    }

    /// Subtracts amounts that were added before.
    pub(crate) fn subtract(&mut self, amounts: &Scalars) {
        self.cpus_milli = self.cpus_milli.saturating_sub(amounts.cpus_milli.into());
        self.mem_bytes = self.mem_bytes.saturating_sub(amounts.mem_bytes.into());
        self.disk_bytes = self.disk_bytes.saturating_sub(amounts.disk_bytes.into());
        self.gpus = self.gpus.saturating_sub(amounts.gpus.into());
        self.custom.subtract(&amounts.custom);
    }

    /// The sum; an amount that is too large for the type is the largest number.
    pub(crate) fn amounts(&self) -> Scalars {
        let amount = |sum: u128| u64::try_from(sum).unwrap_or(u64::MAX);
        Scalars {
            cpus_milli: amount(self.cpus_milli),
            mem_bytes: amount(self.mem_bytes),
            disk_bytes: amount(self.disk_bytes),
            gpus: amount(self.gpus),
            custom: self.custom.clone(),
        }
    }

    pub(crate) fn is_zero(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_added_can_be_subtracted_again() {
        let [largest, some] = [u64::MAX, 5].map(|mem_bytes| Scalars { mem_bytes, ..Scalars::default() });
        let mut sum = ResourceSum::default();
        [&largest, &some, &largest].into_iter().for_each(|amounts| sum.add(amounts));
        assert_eq!(sum.amounts(), largest);
        (0..2).for_each(|_| sum.subtract(&largest));
        assert_eq!(sum.amounts(), some);
        sum.subtract(&some);
        assert!(sum.is_zero());
    }
}

//! The size of a volume file, and whether its disk has the space for it.

use crate::text;
use drover_files::space::Space;
use std::fmt;
use std::str::FromStr;

const MEBIBYTE: u64 = 1 << 20;

/// mkfs.xfs makes nothing much smaller.
const BYTES_MIN: u64 = 320 * MEBIBYTE;

/// ext4 has no much larger files.
const BYTES_MAX: u64 = 15 << 40;

/// What a small XFS needs for its log and its reserves.
const OVERHEAD_BYTES: u64 = 128 * MEBIBYTE;

/// A valid size, in whole MiB. It is shown exactly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Size(u64);

impl Size {
    pub(super) fn bytes(self) -> u64 {
        self.0
    }

    /// Why a disk cannot give the file this size, if the file has `allocated` bytes of it already. A tenth of the disk stays free,
    /// because the node would otherwise have the problem of a full disk.
    pub(super) fn exceeds(self, disk: Space, allocated: u64) -> Option<String> {
        let free = disk.total_bytes.saturating_sub(disk.used_bytes);
        let largest = allocated + free.saturating_sub(disk.total_bytes / 10);
        let [free, total, most] = [free, disk.total_bytes, largest].map(text::size);
        (self.0 > largest)
            .then(|| format!("the disk has {free} of {total} free, and a tenth stays free: the file can have about {most}"))
    }

    /// Why volumes of `used` bytes do not fit into a file of this size.
    pub(super) fn cannot_hold(self, used: u64) -> Option<String> {
        let needed = used + used / 10 + OVERHEAD_BYTES;
        (needed > self.0)
            .then(|| format!("the volumes have {}, so the file needs more than {}", text::size(used), text::size(needed)))
    }
}

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = drover_api::units::size(text).filter(|bytes| (BYTES_MIN..=BYTES_MAX).contains(bytes));
        let bytes =
            bytes.ok_or_else(|| format!("write a size from {} to {}, such as 100G", Self(BYTES_MIN), Self(BYTES_MAX)))?;
        Ok(Self(bytes - bytes % MEBIBYTE))
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shift, unit) =
            [(40, "T"), (30, "G")].into_iter().find(|(shift, _)| self.0.trailing_zeros() >= *shift).unwrap_or((20, "M"));
        write!(f, "{}{unit}", self.0 >> shift)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_limits_and_is_shown_exactly() {
        for (text, shown) in [
            ("100G", Some("100G")),
            ("1.5 GiB", Some("1536M")),
            ("0.4G", Some("409M")),
            ("15t", Some("15T")),
            ("16T", None),
            ("319M", None),
            ("100", None),
            ("large", None),
        ] {
            assert_eq!(text.parse::<Size>().ok().map(|size| size.to_string()).as_deref(), shown, "{text}");
        }
    }

    #[test]
    fn a_file_holds_the_volumes_and_leaves_a_tenth_of_its_disk() {
        let size = |gibibytes: u64| Size(gibibytes << 30);
        let disk = |used: u64| Space { used_bytes: used << 30, total_bytes: 100 << 30, used_inodes: 0, total_inodes: 0 };
        for (wanted, used, allocated, fits) in
            [(70, 20, 0, true), (71, 20, 0, false), (70, 60, 40, true), (71, 60, 40, false), (40, 99, 40, true)]
        {
            assert_eq!(size(wanted).exceeds(disk(used), allocated << 30).is_none(), fits, "{wanted} {used} {allocated}");
        }
        assert!(size(12).cannot_hold(10 << 30).is_none() && size(11).cannot_hold(10 << 30).is_some());
    }
}

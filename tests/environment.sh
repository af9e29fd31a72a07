# shellcheck shell=bash
# The environment of ./try and ./check. They share it, so that each uses what the other has built.
export PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin:/usr/sbin:/sbin
if [ "${CI:-}" = true ]; then
  # A build that is made once gains nothing from what would make the next one quick. But without that, the compiler would optimise the
  # simulation twice, the second time across its parts (ThinLTO).
  export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}" CARGO_PROFILE_LAB_LTO="${CARGO_PROFILE_LAB_LTO:-off}"
  # Half of what the compiler writes would be line tables. A panic names its line without them.
  export CARGO_PROFILE_LAB_DEBUG="${CARGO_PROFILE_LAB_DEBUG:-0}"
fi

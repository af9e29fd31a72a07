# The source of the Nix package: only what its build reads, so that a change of a scenario or of most documents causes no new build.
# `tests/test_nix.py` compares it with what the compiler has read.
[
  "Cargo.toml"
  "Cargo.lock"
  "cli"
  "daemon"
  # This crate is not built, but cargo needs it because it is a member of the workspace.
  "benches/load"
  # The web interface, which is compiled into droverd.
  "ui"
  "units"
  "packaging/man"
  # drover.toml(5) is made from these.
  "docs/reference/configuration.md"
  "docs/reference/permissions.md"
]

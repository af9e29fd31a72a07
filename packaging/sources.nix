# The source of the Nix package: only what its build reads, so that a change of a scenario or of most documents causes no new build.
# `tests/test_nix.py` compares it with what the compiler has read.
[
  "Cargo.toml"
  "Cargo.lock"
  "cli"
  "daemon"
  # These crates are not built, but cargo needs them because they are members of the workspace.
  "benches/load"
  "tests/fuzz"
  "tests/golden"
  "tests/sim"
  # The web interface, which is compiled into droverd.
  "ui"
  "units"
  "packaging/man"
  # drover.toml(5) is made from these.
  "docs/reference/configuration.md"
  "docs/reference/permissions.md"
]

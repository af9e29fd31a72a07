# The quick tests, the lints, the Nix package, and each VM test in a job of its own. `.ci/run` runs the lab, which needs a Debian machine.
#
# To share the package between the jobs and with users, create a cache at cachix.org, and set the variable CACHIX_CACHE and the secret
# CACHIX_AUTH_TOKEN of the repository.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: ./check quick

  lint:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: rustup component add clippy rustfmt
      - run: ./check lint
      # Not in ./check, whose result must not change while the code stays the same.
      - run: tests/tools cargo-deny check advisories

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup default 1.95
      - run: cargo check --locked --package drover

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    outputs:
      tests: ${{ steps.list.outputs.tests }}
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      - uses: cachix/cachix-action@v16
        if: vars.CACHIX_CACHE != ''
        with:
          name: ${{ vars.CACHIX_CACHE }}
          authToken: ${{ secrets.CACHIX_AUTH_TOKEN }}
      - run: nix build --print-build-logs --no-link .#book
      - run: nix build --print-build-logs
      # For the jobs below, also without a cache. They fetch what it depends on.
      - run: nix-store --export "$(readlink result)" > "$RUNNER_TEMP/drover.closure" && nix-store --query --references result | grep -v "$(readlink result)" > "$RUNNER_TEMP/references"
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: |
            ${{ runner.temp }}/drover.closure
            ${{ runner.temp }}/references
          retention-days: 1
      - id: list
        run: echo "tests=$(nix eval --json .#vmTests --apply builtins.attrNames)" >> "$GITHUB_OUTPUT"

  module:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      matrix:
        # That of flake.lock, and the release that the template follows.
        flags: ["", "--override-input nixpkgs github:NixOS/nixpkgs/nixos-26.11"]
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      - run: nix flake check --no-build ${{ matrix.flags }}
      - run: |
          nix eval --json .#systemChecks --apply 'builtins.mapAttrs (_: check: check.drvPath)' ${{ matrix.flags }}
      - run: nix flake check --no-build --no-write-lock-file --override-input drover . ${{ matrix.flags }} ./examples/nixos

  vm:
    needs: package
    name: ${{ matrix.test }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        test: ${{ fromJSON(needs.package.outputs.tests) }}
    steps:
      - uses: actions/checkout@v4
      # It also enables KVM.
      - uses: cachix/install-nix-action@v31
      - uses: actions/download-artifact@v4
        with:
          name: package
          path: ${{ runner.temp }}
      - run: xargs nix-store --realise < "$RUNNER_TEMP/references" && nix-store --import < "$RUNNER_TEMP/drover.closure"
      - run: nix build --print-build-logs ".#vmTests.$TEST"
        env:
          TEST: ${{ matrix.test }}

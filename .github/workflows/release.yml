# Publishes the packages and the clients of a tag. A manual run only builds them. packaging/README.md has the steps of a release.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - run: packaging/release notes "$GITHUB_REF_NAME"
        if: github.event_name == 'push'

  # The same for both architectures.
  book:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: tests/tools tests/book
      - uses: actions/upload-artifact@v4
        with:
          name: book
          path: target/book
          if-no-files-found: error

  linux:
    needs: book
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The oldest Debian on which the package installs.
    container: rust:1.95-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: book
          path: target/book
      - run: DROVER_BOOK=target/book packaging/release deb
      - run: tests/packages musl-tools && rustup target add "$(uname -m)-unknown-linux-musl"
      - run: packaging/release client "$(uname -m)-unknown-linux-musl"
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error

  macos:
    needs: version
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup default 1.95
      - run: packaging/release client
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error

  publish:
    needs: [linux, macos]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          pattern: dist-*
          path: target/dist
          merge-multiple: true
      - run: packaging/release checksums
      - run: packaging/release notes "$GITHUB_REF_NAME" > "$RUNNER_TEMP/notes"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file "$RUNNER_TEMP/notes" target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}

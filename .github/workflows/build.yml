# Tests each change on Linux, macOS and Windows. For a tag, it also drafts a release with all downloads.
name: build

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

env:
  RUSTUP_TOOLCHAIN: "1.100"
  # For `mainstem --version`. In a container, git does not trust the checkout.
  MAINSTEM_COMMIT: ${{ github.sha }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {system: ubuntu-24.04, crates: --workspace}
          # The crates for development are written for Linux.
          - {system: macos-15, crates: -p mainstem-host -p mainstem-storage -p mainstem-quorum}
          - {system: windows-2025, crates: -p mainstem-host -p mainstem-storage -p mainstem-quorum}
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo test --locked ${{ matrix.crates }}
      - run: cargo build --locked
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python interop/dist/readme.py target/debug

  compile:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        include:
          - {system: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {system: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
          - {system: macos-15, target: aarch64-apple-darwin}
          - {system: windows-2025, target: x86_64-pc-windows-msvc}
    runs-on: ${{ matrix.system }}
    timeout-minutes: 120
    env:
      CC_aarch64_unknown_linux_musl: musl-gcc
      # So that it needs no runtime of Visual C++.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -Ctarget-feature=+crt-static
    steps:
      - uses: actions/checkout@v5
      - name: The tag names the version
        run: grep -F "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml | grep ^version
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target ${{ matrix.target }}
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes musl-tools
      - run: cargo build --locked --profile dist --target ${{ matrix.target }}
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python interop/dist/readme.py target/${{ matrix.target }}/dist
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          if-no-files-found: error
          path: |
            target/${{ matrix.target }}/dist/mainstem
            target/${{ matrix.target }}/dist/mainstem.exe

  # An image gets its shell from the machine that packs it, so each processor has its own job.
  pack:
    needs: compile
    strategy:
      matrix:
        include:
          - {system: ubuntu-24.04, processor: x86_64}
          - {system: ubuntu-24.04-arm, processor: aarch64}
    runs-on: ${{ matrix.system }}
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with:
          path: binaries
          pattern: ${{ matrix.processor }}-*
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: apt-get update && apt-get install --yes busybox musl netcat-openbsd zip
      - run: |
          for binary in binaries/*/*; do
            chmod +x "$binary"
            cargo xtask dist --binary "$binary" --target "$(basename "$(dirname "$binary")")"
          done
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.processor }}
          path: target/dist/mainstem*

  # A static binary cannot load the library for Kerberos. This one can, on glibc 2.36 or newer.
  glibc:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    container: rust:1.100-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo xtask dist --target host
      # The builds of `setup-python` do not run on Debian 12.
      - uses: astral-sh/setup-uv@v7
      - run: uv run --no-project interop/dist/readme.py target/dist
      - name: Give the archive another name than the static one
        run: for archive in target/dist/*-linux.tar.gz; do mv "$archive" "${archive%.tar.gz}-glibc.tar.gz"; done
      - uses: actions/upload-artifact@v4
        with:
          name: packages-glibc-${{ runner.arch }}
          if-no-files-found: error
          path: target/dist/*-glibc.tar.gz

  release:
    needs: [test, pack, glibc]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: packages-*
          merge-multiple: true
      - run: sha256sum mainstem* > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag mainstem* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}

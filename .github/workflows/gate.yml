# Runs the gate for each change, on both builds side by side. Each night it runs every suite with a new seed.
name: gate

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        option: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["", "--release"]' || '["--all", "--soak", "--packages"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The suites install Debian's packages, mount file systems and make network namespaces.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      # It installs the Python of `.python-version`. The builds of `setup-python` do not run on Debian 12.
      - uses: astral-sh/setup-uv@v7
      - run: uv python install --default
        env:
          UV_PYTHON_BIN_DIR: /usr/local/bin
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        run: |
          curl --fail --location "https://archive.apache.org/dist/maven/maven-3/$MAVEN/binaries/apache-maven-$MAVEN-bin.tar.gz" |
            tar --extract --gzip --directory=/opt
          echo "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
        env:
          MAVEN: 3.10.3
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update
      - run: rustup component add clippy rustfmt
      - if: github.event_name == 'schedule'
        run: echo "MAINSTEM_TEST_SEED=$(shuf -i 1-2000000000 -n 1)" >>"$GITHUB_ENV"
      - run: .ci/run ${{ matrix.option }}
      # `--packages` has this check too, but runs only at night.
      - if: matrix.option == '--release'
        run: cargo xtask check-systems
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs${{ matrix.option }}
          path: target/interop/logs

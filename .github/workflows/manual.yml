# Publishes the manual with GitHub Pages, for a release's tag or on request.
name: manual

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

# A deployment that has begun is not cancelled.
concurrency:
  group: manual

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      # `xtask` installs its version of mdBook with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo xtask manual
      - uses: actions/upload-pages-artifact@v3
        with:
          path: target/manual/site

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4

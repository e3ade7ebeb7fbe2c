# The unit tests of the command line and the client library on macOS and Windows, and the portable daemon with its demo on macOS.
name: laptops

on:
  pull_request:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: laptops-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  unit:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
        node: [20, 24, 26]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - name: Keep the line endings, because tests read the documentation
        run: git config --global core.autocrlf false
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
      - name: Rust's target for the TCP module
        if: runner.os == 'macOS'
        run: rustup target add wasm32-unknown-unknown
      - name: The demo, from a fresh clone
        if: runner.os == 'macOS'
        run: npm run demo -- --portable
      - name: The optimised build, without the addon
        if: runner.os == 'macOS'
        run: npm run build
      # The package isn't for Windows, and its script would build the daemon.
      - if: runner.os == 'Windows'
        run: npm ci --force --ignore-scripts
      - if: runner.os == 'Windows'
        run: node scripts/build-proto.mjs
      - run: npx vitest run --config vitest.laptop.config.ts

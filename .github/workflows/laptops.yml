# The README's two commands on macOS and Windows, from a fresh clone, with and without the TCP module.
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
  commands:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
        tcp: [false, true]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # Without the target, the job shows what a user with Node alone gets.
      - name: Rust's target for the TCP module
        if: matrix.tcp
        run: rustup target add wasm32-unknown-unknown
      - run: npm run demo
      - run: npm test -- --all

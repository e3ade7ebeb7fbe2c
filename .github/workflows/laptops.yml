# The README's two commands on macOS and Windows, from a fresh clone, with the oldest and the newest Node.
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
        node: ["22.19.0", latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
      # Without the target, the oldest Node shows what a user with Node alone gets.
      - name: Rust's target for the TCP module
        if: matrix.node == 'latest'
        run: rustup target add wasm32-unknown-unknown
      - run: npm run demo
      - run: npm test -- --all

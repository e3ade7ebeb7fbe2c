# Looks for known vulnerabilities in the pinned dependencies, each week and before a release.
name: scan

on:
  schedule:
    - cron: "43 5 * * 1"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  scan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        dependencies: [go, rust, npm]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/in-debian
        with:
          run: npm run scan -- ${{ matrix.dependencies }}

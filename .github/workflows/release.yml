# A tag publishes everything, once the gate, the slow suite and the scan have passed on it. "Publishing" in CONTRIBUTING.md says what a
# maintainer sets up. Jobs that run other people's code have no key and can't write.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

# Each release takes over files from the one before.
concurrency:
  group: publish

jobs:
  # Fails within a minute if the tag, the key or the settings of Pages are wrong.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      contents: read
      pages: read
    outputs:
      url: ${{ steps.pages.outputs.base_url }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: pages
        uses: actions/configure-pages@v6
      - run: sudo apt-get update && sudo apt-get install --yes apt-utils
      - run: node scripts/publish-files.ts --check --tag "$GITHUB_REF_NAME" --url "$URL"
        env:
          URL: ${{ steps.pages.outputs.base_url }}
          WEFT_SIGNING_KEY: ${{ secrets.WEFT_SIGNING_KEY }}

  gate:
    needs: check
    permissions:
      contents: read
    uses: ./.github/workflows/gate.yml

  slow:
    needs: check
    permissions:
      contents: read
    uses: ./.github/workflows/slow.yml

  scan:
    needs: check
    permissions:
      contents: read
    uses: ./.github/workflows/scan.yml

  packages:
    needs: [gate, slow, scan]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/in-debian
        with:
          run: npm run release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/release
          if-no-files-found: error

  site:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/in-debian
        with:
          run: npm run site -- --url '${{ needs.check.outputs.url }}' --repository '${{ github.server_url }}/${{ github.repository }}' --out build/site
      - uses: actions/upload-artifact@v7
        with:
          name: site
          path: build/site
          if-no-files-found: error

  sign:
    needs: [check, packages, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: build/release
      - uses: actions/download-artifact@v8
        with:
          name: site
          path: build/site
      - run: sudo apt-get update && sudo apt-get install --yes apt-utils
      - run: node scripts/publish-files.ts --tag "$GITHUB_REF_NAME" --url "$URL" --site build/site
        env:
          URL: ${{ needs.check.outputs.url }}
          WEFT_SIGNING_KEY: ${{ secrets.WEFT_SIGNING_KEY }}
      - uses: actions/upload-artifact@v7
        with:
          name: signed
          path: |
            build/publish/assets
            build/publish/notes.md
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/publish/pages
          retention-days: 7

  github-release:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: signed
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "Weft ${GITHUB_REF_NAME#v}" --notes-file notes.md assets/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

  pages:
    needs: github-release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    permissions:
      pages: write
      id-token: write
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5

  # The name on npm may be somebody else's, so this needs the maintainer's word. npm trusts the job itself, and there is no token.
  npm:
    if: vars.PUBLISH_TO_NPM == 'true'
    needs: github-release
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: signed
      - uses: actions/setup-node@v7
        with:
          node-version: 26 # its npm has trusted publishing
      # Provenance needs the repository's address in the package, whose bytes must be the same wherever it is built.
      - run: npm publish --provenance=false ./assets/weft-cli-*.tgz

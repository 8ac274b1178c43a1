name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 3 * * 1"

permissions:
  contents: read

# The weekly run has the ref of main too. A push must not cancel it.
concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  build-and-test:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    env:
      CI: true
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The tests build the releases from their commits.
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
      - run: build/install-tools.sh --all
      - run: .ci/run
      - if: github.event_name == 'schedule'
        run: build/test.sh --all --no-build
      # The fixed seeds that follow those of .ci/run.
      - if: github.event_name == 'schedule'
        run: build/simulate.sh --seed 61 --seeds 140
      # Runs the samples of the older releases too.
      - if: github.event_name == 'schedule'
        run: build/compat.sh
      - if: github.event_name == 'schedule'
        run: dotnet format style Orleans.Replication.slnx --no-restore --verify-no-changes --diagnostics IDE0003 IDE0049

  # Needs "GitHub Actions" as the source of the repository's Pages.
  publish-site:
    if: github.event_name == 'push' && vars.PUBLISH_SITE == 'true'
    needs: build-and-test
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: read
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - run: build/docs.sh
      - uses: actions/upload-pages-artifact@v3
        with:
          path: artifacts/site
      - uses: actions/deploy-pages@v4

  # Network namespaces, mounts and containers need root. The job above skips these tests.
  drills-as-root:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    env:
      CI: true
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
      - run: |
          build/install-tools.sh --all
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" "XDG_CACHE_HOME=$HOME/.cache" CI=true build/test.sh "$SCOPE"
        env:
          SCOPE: ${{ github.event_name == 'schedule' && '--all' || '--long' }}

  platforms:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" build/platforms.sh

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    env:
      CI: true
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: build/test.sh --medium
        shell: bash

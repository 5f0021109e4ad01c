# Runs .ci/run, which is everything that must hold before a change is merged, and once a day the jobs of .ci/nightly side by side.
name: ci

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

# A newer push to a branch cancels the run of an older one.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        run: |
          commands='[".ci/run"]'
          if [ "$GITHUB_EVENT_NAME" = schedule ]; then
            commands=$(.ci/nightly --list | jq --null-input --raw-input --compact-output '[".ci/nightly " + inputs]')
          fi
          echo "commands=$commands" >>"$GITHUB_OUTPUT"

  verify:
    name: ${{ github.event_name == 'schedule' && matrix.command || 'verify' }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.list.outputs.commands) }}
    runs-on: ubuntu-24.04
    # The stories make their images from the packages of Debian 12. Real kubelets need privileges, and the root of the host's cgroups.
    container:
      image: python:3.15-bookworm
      options: --privileged --cgroupns=host --init
    defaults:
      run:
        shell: bash
    # A nightly job has 45 minutes after its build.
    timeout-minutes: 90
    env:
      # What is compiled incrementally is not worth its place in the cache.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The upgrade stories build the released commits.
          fetch-depth: 0

      # The version and the components are those of rust-toolchain.toml.
      - name: Install Rust
        run: |
          curl --proto =https --silent --show-error --fail https://sh.rustup.rs | sh -s -- -y --default-toolchain none
          "$HOME/.cargo/bin/rustup" toolchain install
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"

      - name: Let Git read the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/setup-go@v6
        with:
          go-version-file: e2e/testbed/go.mod
          # target/testbed is cached instead: it holds the only program that is built with Go.
          cache: false

      - uses: actions/setup-node@v6
        with:
          node-version-file: operator/cli/page/package.json

      # CACHEDIR.TAG is how the tests recognise the build directory; Cargo writes it only into a new one.
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cargo/registry/index
            ~/.cargo/registry/cache
            ~/.cargo/git/db
            target/CACHEDIR.TAG
            target/debug
            target/testbed
            target/tools
          key: bookworm-${{ hashFiles('rust-toolchain.toml') }}-${{ hashFiles('Cargo.lock', 'e2e/testbed/**') }}
          restore-keys: bookworm-${{ hashFiles('rust-toolchain.toml') }}-

      - uses: mamba-org/setup-micromamba@v2
        if: github.event_name == 'schedule'

      - run: ${{ matrix.command }}

      # A fleet whose test failed leaves its logs there.
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: e2e-logs-${{ strategy.job-index }}
          path: |
            target/e2e/**/*.log
            target/ci/nightly
          if-no-files-found: ignore
          retention-days: 7

  # The release has the plugin for macOS, so the plugin must use no call that only Linux has.
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo check --locked --package kubectl-hanse

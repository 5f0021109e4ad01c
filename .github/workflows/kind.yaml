# Runs every command of the quick start, with kind and Docker.
name: kind

on:
  push:
    paths: [examples/kind/**, docs/getting-started/kind.md, operator/Dockerfile, .github/workflows/kind.yaml]
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  quick-start:
    # Not in a container: as on a laptop, kind needs the Docker of the machine, and publishes the API servers on its loopback address.
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Rust and kind
        run: |
          rustup toolchain install
          go install sigs.k8s.io/kind@v0.34.0
          echo "$(go env GOPATH)/bin" >>"$GITHUB_PATH"
      - run: sudo sysctl fs.inotify.max_user_instances=512 fs.inotify.max_user_watches=524288
      - name: Follow the page
        run: |
          awk '/^```/ { is_shell = $0 == "```sh"; next } is_shell' docs/getting-started/kind.md >"$RUNNER_TEMP/page.sh"
          bash -euo pipefail "$RUNNER_TEMP/page.sh" | tee "$RUNNER_TEMP/output"
          grep -Fx 'hello from lubeck' "$RUNNER_TEMP/output"
      - if: failure()
        run: for name in $(kind get clusters); do kind export logs --name "$name" "$RUNNER_TEMP/logs/$name" || true; done
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: kind-logs
          path: ${{ runner.temp }}/logs
          if-no-files-found: ignore
          retention-days: 7

# The core of .ci/run on each push, and each long check once a week.
name: checks

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  commands:
    runs-on: ubuntu-24.04
    outputs:
      list: ${{ steps.choose.outputs.list }}
    steps:
      - uses: actions/checkout@v4
      - id: choose
        run: |
          case $GITHUB_EVENT_NAME in
            push | pull_request) commands=".ci/run --core" ;;
            *) commands=$(scripts/checks.py --names | sed 's|^|scripts/checks.py |') ;;
          esac
          echo "list=$(jq --raw-input . <<<"$commands" | jq --slurp --compact-output .)" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.command }}
    needs: commands
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.commands.outputs.list) }}
    container:
      image: debian:12
      # Tests make network namespaces, leave orphans that must be reaped, and sum in shared memory.
      options: --privileged --init --shm-size=4g
    steps:
      - name: Install what the checkout and the scripts need first
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates curl git python3 zstd
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The linter looks for what has changed.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/gossamer/verdicts
          key: ${{ matrix.command }}-${{ github.sha }}
          restore-keys: ${{ matrix.command }}-
      - run: scripts/install_deps.sh
      - run: ${{ matrix.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: build/logs

# Runs the steps of .ci/run side by side, and once a week the other checks of a release. The scripts decide what a check does.
name: checks

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: |
          .ci/run --list | sed 's|^|.ci/run |' >commands
          if [ "$GITHUB_EVENT_NAME" = schedule ] || [ "$GITHUB_EVENT_NAME" = workflow_dispatch ]; then
            sed 's|^|scripts/test --all |' <(scripts/test --list) >>commands
            echo scripts/planted-faults >>commands
          fi
          echo "commands=$(jq --raw-input --null-input --compact-output '[inputs]' commands)" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.command }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.list.outputs.commands) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # The snapshots of compile errors belong to this version of Rust.
      image: rust:1.100-trixie
      # The scripts run RabbitMQ in a chroot with its own mounts, and keep the data of the servers in /dev/shm.
      options: --privileged --init --shm-size 8g
    steps:
      - uses: actions/checkout@v5
        with:
          # Some checks build the last release.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD" && rustup component add clippy rustfmt
      - run: ${{ matrix.command }}

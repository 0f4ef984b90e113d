# This workflow checks style and types, runs all tests that need no cluster, and builds the manual.
name: check

on:
  push:
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - name: Update the package lists, from which the tests get Prometheus and HAProxy
        run: sudo apt-get update -qq
      - run: make check

# This workflow proves the cascade and tests a shipper without root: on Ubuntu, with a container registry and the runner's Docker.
name: cascade

on:
  workflow_dispatch:
  schedule:
    - cron: "17 4 * * 1"
  pull_request:
    paths:
      - .github/workflows/cascade.yml
      - images/**
      - kind-config.yaml
      - lab/**
      - loadtests/**
      - Makefile
      - manifests/**
      - pyproject.toml
      - scripts/**
      - tests/cluster/**
      - uv.lock

permissions:
  contents: read

concurrency:
  group: cascade-${{ github.ref }}
  cancel-in-progress: true

jobs:
  cascade:
    runs-on: ubuntu-24.04
    timeout-minutes: 105
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - name: Check the machine
        run: make doctor
      - name: Require the collapse, its control and a fix
        run: make test-cascade
        timeout-minutes: 75
      - name: Count the lines that the makers' image of Fluent Bit delivers
        run: .venv/bin/lab shipper test fluent-bit --scenario control
        timeout-minutes: 20
      - name: Collect the run and the logs
        if: always()
        run: |
          mkdir -p runs
          cp -r "$HOME/.cache/cascade-lab/logs" runs/logs || echo "no logs"
      - name: Keep the report and the run
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: cascade
          path: runs
          retention-days: 30

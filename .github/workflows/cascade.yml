# This workflow runs `cascade` and a shipper test as a user would: on Ubuntu with cgroup v2, a container registry and the runner's own Docker.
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
      - uv.lock

permissions:
  contents: read

concurrency:
  group: cascade-${{ github.ref }}
  cancel-in-progress: true

jobs:
  cascade:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      CASCADE_LAB_CACHE: /var/cache/cascade-lab
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - name: Check the machine
        run: sudo --preserve-env=CASCADE_LAB_CACHE make doctor
      - name: Start the lab, and require the collapse
        run: sudo --preserve-env=CASCADE_LAB_CACHE make cascade
        timeout-minutes: 75
      - name: Count the lines that the makers' image of Fluent Bit delivers
        run: sudo --preserve-env=CASCADE_LAB_CACHE .venv/bin/lab shipper test fluent-bit --scenario control
        timeout-minutes: 10
      - name: Collect the run and the logs
        if: always()
        run: |
          mkdir -p runs
          sudo cp -r "$CASCADE_LAB_CACHE/logs" runs/logs || echo "no logs"
          sudo chown -R "$USER" runs
      - name: Keep the report and the run
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: cascade
          path: runs
          retention-days: 30

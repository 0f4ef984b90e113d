on: [workflow_dispatch]
jobs:
  cascade:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: make setup
      # This step fails unless the platform collapses.
      - run: .venv/bin/lab run cascade --out runs/without
      # This step fails unless the fix prevents the collapse.
      - run: .venv/bin/lab run cascade --out runs/with --fix broker-quota
      - uses: actions/upload-artifact@v6
        if: always()
        with: {name: cascade, path: runs}

on: [workflow_dispatch]
jobs:
  cascade:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: sudo make setup
      # This step fails unless the platform collapses.
      - run: sudo .venv/bin/lab run cascade --out runs/without
      # This step fails unless the fix prevents the collapse.
      - run: sudo .venv/bin/lab run cascade --out runs/with --fix sidecar-limit
      - run: sudo chown -R "$USER" runs
        if: always()
      - uses: actions/upload-artifact@v6
        if: always()
        with: {name: cascade, path: runs}

name: log shipper
on:
  pull_request:
    paths: [chart/**, values.yaml]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - run: pipx install "git+$LAB_URL"
        env:
          LAB_URL: ${{ vars.CASCADE_LAB_URL }}
      - run: lab shipper test ./chart -f values.yaml --thorough --out result
      - name: Show the scorecard
        if: always() && hashFiles('result/summary.md') != ''
        run: cat result/summary.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: shipper-test
          path: |
            result/report.html
            result/junit.xml
            result/history.jsonl

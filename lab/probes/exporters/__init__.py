"""Records the metrics that teams have in Prometheus, so that their alerting rules can be tested.

Each file stands in for exporters. A series has the exporter's name and the labels of
kube-prometheus-stack, and is either scraped or read from the source that the exporter reads.
`lab.probes.table` lists the targets, `watch` scrapes them, and `lab.history.scrapes` stores them.
"""

apiVersion: v2
name: log-agent
description: This chart runs syslog-ng as a team might deploy it, for tests/cluster/test_shipper_chart.py.
version: 1.0.0

# These rules warn of the cascade, in the order of its steps. `lab alerts` tests them on a run.
# They use the labels of kube-prometheus-stack. For its operator, put `groups` below the `spec` of a PrometheusRule.
groups:
  - name: cascade
    interval: 5s
    rules:
      - alert: KafkaNotAnswering
        expr: up{job=~".*kafka.*"} == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: Kafka does not answer, so the log shippers build up a backlog.
          next_step: Set a produce quota for the shippers' client ids as soon as a broker answers.

      - alert: LogFlood
        # The usual rate is the median of half an hour. A topic with at most 20 messages a second has no flood.
        expr: |
          sum by (topic) (rate(kafka_topic_partition_current_offset{topic=~".*log.*"}[1m]))
            > 2 * sum by (topic) (quantile_over_time(0.5, irate(kafka_topic_partition_current_offset{topic=~".*log.*"}[2m])[30m:10s]))
            > 20
        labels: {severity: warning}
        annotations:
          summary: Logs arrive at more than twice their usual rate.
          next_step: Set a produce quota of 1.7 times the usual rate, or give the shippers a CPU limit.

      - alert: NodeHeartbeatsLate
        # A kubelet renews its lease every 10 s. A pod's start can delay a single node.
        expr: |
          count(timestamp(kube_lease_renew_time{namespace="kube-node-lease"})
            - kube_lease_renew_time{namespace="kube-node-lease"} > 15) >= 2
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: Several kubelets are late with their heartbeats, and their nodes will soon be NotReady.
          next_step: Look for pods that fill these nodes' CPU, and raise the CPU weight of the kubelet's slice.

      - alert: KubeletsStalled
        # A kubelet lists its containers every second. A starved one does not answer the scrape at all.
        expr: |
          count(up{job="kubelet", metrics_path="/metrics"} == 0
            or timestamp(kubelet_pleg_last_seen_seconds) - kubelet_pleg_last_seen_seconds > 60) >= 2
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Several kubelets do not answer, or no longer list their containers.
          next_step: If these nodes have CPU to spare, look for a logging driver that blocks the container runtime.

      - alert: SeveralNodesNotReady
        expr: count(kube_node_status_condition{condition="Ready", status="true"} == 0) >= 2
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: Several nodes are NotReady, and their pods will be evicted.
          next_step: If the pods still serve, stop the evictions, because their replacements load the other nodes and Consul.

      - alert: ConsulPoolGrowing
        # Members that have left stay in the list, so a rolling update of all pods doubles it.
        expr: consul_serf_lan_members > 4 * min_over_time(consul_serf_lan_members[30m])
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: Consul's gossip pool has four times as many members as shortly before.
          next_step: Stop the pods' churn. If the count does not fall, change the gossip key.

      - alert: VaultWithoutLeader
        expr: count(up{job=~".*vault.*"}) unless count(vault_core_active == 1)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No instance of Vault is active, so logins and deploys fail.
          next_step: Take load off Consul's servers, which hold Vault's lock, and unseal any sealed instance.

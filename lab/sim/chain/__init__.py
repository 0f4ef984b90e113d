"""Models the chain around the gossip pool in steps of one second: Kafka, logs, nodes, kubelets, evictions, agents and reads."""

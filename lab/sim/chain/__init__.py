"""Models the chain of failures around the gossip pool, in steps of one second.

Logs pile up while Kafka is away, and shipping them starves the nodes (nodes.py, kubelet.py). Nodes
are lost and their pods replaced (controllers.py), which churns the gossip pool (agents.py,
stand_in.py). That loads Consul's servers, on which Vault, the balancer and the deploys depend
(services.py). Start reading at world.py, which connects these models.
"""

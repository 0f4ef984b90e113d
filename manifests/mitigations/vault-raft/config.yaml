apiVersion: v1
kind: ConfigMap
metadata:
  name: vault-config
  namespace: lab
data:
  server.hcl: |
    # The instance's name and addresses come from the environment. Raft keeps Vault's default timers (heartbeat and election 5 s,
    # leader lease 2.5 s), which suit a busy core node.
    storage "raft" {
      path = "/vault/data"
      # An instance without data asks each instance in turn, every 2 s, until the leader lets it join.
      retry_join {
        leader_api_addr = "http://vault-0.vault:8200"
      }
      retry_join {
        leader_api_addr = "http://vault-1.vault:8200"
      }
      retry_join {
        leader_api_addr = "http://vault-2.vault:8200"
      }
    }
    listener "tcp" {
      address     = "0.0.0.0:8200"
      tls_disable = 1
    }
    # Pods get no CAP_IPC_LOCK here. The lab's Vault holds no real secrets.
    disable_mlock = true

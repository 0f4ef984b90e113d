apiVersion: v1
kind: ConfigMap
metadata:
  name: vault-config
  namespace: lab
  labels:
    app.kubernetes.io/name: vault
    app.kubernetes.io/part-of: cascade-lab
data:
  server.hcl: |
    # Vault keeps its data and lock in Consul (CONSUL_HTTP_ADDR), as in the incident. Session TTL, lock wait and lock delay
    # keep their default of 15 s, because Consul accepts no session shorter than 10 s. Integrated storage came only with 1.2.
    storage "consul" {
      path = "vault/"
    }
    listener "tcp" {
      address     = "0.0.0.0:8200"
      tls_disable = 1
    }
    # Pods get no CAP_IPC_LOCK here. That is safe, because this Vault holds no real secrets.
    disable_mlock = true

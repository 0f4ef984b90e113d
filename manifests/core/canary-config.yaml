apiVersion: v1
kind: ConfigMap
metadata:
  name: canary-config
  namespace: lab
  labels:
    app.kubernetes.io/name: canary
    app.kubernetes.io/part-of: cascade-lab
data:
  haproxy.cfg: |
    # This minimal server answers each request with its path.
    global
        nbthread 1
        maxconn 200
    defaults
        mode http
        timeout connect 2s
        timeout client 5s
        timeout server 5s
    frontend canary
        bind :8090
        http-request return status 200 content-type text/plain lf-string "%[path]\n"

# The lab applies this patch to kubeadm's CoreDNS deployment with `kubectl patch`.
spec:
  template:
    metadata:
      annotations:
        # This is kubeadm's Corefile without `cache` and `reload`. kubeadm disables the cache for cluster.local with an option that
        # CoreDNS 1.8.4 from conda-forge rejects, and the lab resolves no other names. As an annotation, it arrives with this one patch.
        cascade-lab/corefile: |
          .:53 {
              errors
              health {
                  lameduck 5s
              }
              ready
              kubernetes cluster.local in-addr.arpa ip6.arpa {
                  pods insecure
                  fallthrough in-addr.arpa ip6.arpa
                  ttl 30
              }
              prometheus :9153
              forward . /etc/resolv.conf {
                  max_concurrent 1000
              }
              loop
              loadbalance
          }
    spec:
      volumes:
        - name: config-volume
          configMap: null
          downwardAPI:
            items:
              - path: Corefile
                fieldRef:
                  fieldPath: metadata.annotations['cascade-lab/corefile']
      # On the control plane node, CoreDNS reaches the API server at once, because kube-proxy starts there first.
      # A starved app node also cannot take down DNS for the cluster.
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""

# The lab's pods may only reach each other and DNS, because its Consul, Vault and Kafka have no passwords.
# The policy also allows this traffic where the cluster denies all traffic by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: inside
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {}
  egress:
    - to:
        # The pod of network-check.yaml stands for a host outside the lab.
        - podSelector:
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: NotIn, values: [network-check]}
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
        # OpenShift's DNS pods listen on 5353, and a policy sees the pod's port and not the Service's.
        - {protocol: UDP, port: 5353}
        - {protocol: TCP, port: 5353}

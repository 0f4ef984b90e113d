apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vault
  namespace: lab
spec:
  replicas: 3
  template:
    spec:
      containers:
        - name: vault
          image: cascade-lab/vault:1.4.3
          env:
            - name: VAULT_RAFT_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # This is the time-out for joining. An instance asks the others one by one, and one that is about to lose its leadership does
            # not answer. The default is a minute.
            - name: VAULT_CLIENT_TIMEOUT
              value: 5s
            - name: NUMBER
              $patch: delete
            - name: CONSUL_HTTP_ADDR
              $patch: delete
          volumeMounts:
            - name: data
              mountPath: /vault/data
      volumes:
        # The data is on the node's disk, because raft waits until each entry is written. The data survives a restart of the container. A
        # new pod starts without data and joins again, with the old name and a new address.
        - name: data
          emptyDir: {}

# These values give the official chart's (fluent/fluent-bit) default output TLS and a password. OpenSearch 2 needs Suppress_Type_Name.
env:
  - name: OPENSEARCH_PASSWORD
    valueFrom:
      secretKeyRef: {name: opensearch-login, key: password}
config:
  outputs: |
    [OUTPUT]
        Name es
        Match kube.*
        Host opensearch.example.com
        Logstash_Format On
        Retry_Limit False
        Suppress_Type_Name On
        tls On
        HTTP_User fluent-bit
        HTTP_Passwd ${OPENSEARCH_PASSWORD}

# These values give the official chart (fluent/fluent-bit) a Loki output, and change nothing else.
config:
  outputs: |
    [OUTPUT]
        Name loki
        Match kube.*
        Host loki.example.com

# These values give the chart that Fluent Bit's makers recommend (fluent/fluent-bit-collector) an output to OpenSearch, and change
# nothing else.
config:
  pipeline:
    outputs:
      - name: es
        match: "kube.*"
        host: opensearch.example.com
        logstash_format: on
        suppress_type_name: on

apiVersion: v1
kind: Secret
metadata: {name: kafka-login, namespace: {{ .Release.Namespace }}}
stringData:
  KAFKA_USER: {{ .Values.kafka.user | quote }}
  KAFKA_PASSWORD: {{ required "kafka.password is missing" .Values.kafka.password | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: log-agent, namespace: {{ .Release.Namespace }}}
data:
  syslog-ng.conf: |
    @version: 3.38
    log {
      source { wildcard-file(base-dir("/var/log/containers") filename-pattern("app-*_shop_*.log") monitor-method("poll") flags(no-parse)); };
      {{- range .Values.kafka.topics }}
      destination {
        kafka-c(
          bootstrap-servers("{{ join "," $.Values.kafka.brokers }}")
          topic("{{ . }}")
          message("$MESSAGE")
          config(
            "security.protocol" => "SASL_SSL",
            "ssl.ca.location" => "/etc/kafka/ca.crt",
            "ssl.endpoint.identification.algorithm" => "https",
            "sasl.mechanism" => "SCRAM-SHA-512",
            "sasl.username" => "`KAFKA_USER`",
            "sasl.password" => "`KAFKA_PASSWORD`"
          )
        );
      };
      {{- end }}
      flags(flow-control);
    };

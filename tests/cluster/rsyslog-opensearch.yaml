# rsyslog sends the pods' lines to OpenSearch, with TLS and a password. test_shipper_opensearch.py builds its image.
apiVersion: v1
kind: ConfigMap
metadata: {name: search-agent, namespace: logging}
data:
  rsyslog.conf: |
    module(load="imfile" mode="polling" pollingInterval="1")
    module(load="omelasticsearch")
    global(workDirectory="/state")
    template(name="document" type="list" option.jsonf="on") {
      property(outname="message" name="msg" format="jsonf")
    }
    input(type="imfile" file="/var/log/containers/app-*.log" tag="pods" ruleset="ship")
    ruleset(name="ship") {
      action(type="omelasticsearch" server="search.example.com" serverport="9200" usehttps="on" tls.cacert="/etc/search/ca.crt"
             uid="shipper" pwd="planted-91d2c7" searchIndex="logs" template="document" bulkmode="on" action.resumeRetryCount="-1")
    }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: search-agent, namespace: logging}
spec:
  selector: {matchLabels: {app: search-agent}}
  template:
    metadata: {labels: {app: search-agent}}
    spec:
      containers:
        - name: rsyslog
          image: rsyslog-search-agent:1
          command: [/usr/local/bin/rsyslog-shipper, -n, -iNONE, -f, /etc/search-agent/rsyslog.conf]
          volumeMounts:
            - {name: config, mountPath: /etc/search-agent}
            - {name: ca, mountPath: /etc/search}
            - {name: logs, mountPath: /var/log, readOnly: true}
            - {name: state, mountPath: /state}
      volumes:
        - {name: config, configMap: {name: search-agent}}
        - {name: ca, secret: {secretName: search-ca}}
        - {name: logs, hostPath: {path: /var/log}}
        - {name: state, hostPath: {path: /var/lib/search-agent, type: DirectoryOrCreate}}

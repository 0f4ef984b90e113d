# This image replaces opensearchproject/opensearch where that cannot be pulled. It has OpenSearch without plugins (zip.lock), on the Java
# of Kafka's image. The lab starts Java itself (lab/deployments/destinations/http_servers/pod.py), which works in both.
FROM cascade-lab/kafka:4.3.1
COPY opensearch/ /usr/share/opensearch/

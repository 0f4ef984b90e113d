# This image replaces hashicorp/consul-template:0.41.1 where that cannot be pulled. It has the same static program on PATH.
FROM cascade-lab/debian:bookworm
COPY consul-template /bin/consul-template
ENTRYPOINT ["/bin/consul-template"]

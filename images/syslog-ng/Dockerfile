# This image has Debian's syslog-ng with its Kafka destination. It is built where the makers' image cannot be pulled.
FROM cascade-lab/debian:bookworm
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends syslog-ng-core syslog-ng-mod-rdkafka \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt

# This image has Debian's syslog-ng with its Kafka destination, and scl.conf, which most configs include.
# It is built where the makers' image cannot be pulled, and on Arm, for which that version has no image.
FROM cascade-lab/debian:bookworm
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends syslog-ng-core syslog-ng-mod-rdkafka syslog-ng-scl \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt
ENTRYPOINT ["/usr/sbin/syslog-ng", "-F"]

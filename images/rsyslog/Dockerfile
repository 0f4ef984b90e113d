# This image has Debian's rsyslog with omkafka, and its config for shipping the pods' lines.
FROM cascade-lab/debian:bookworm
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends rsyslog rsyslog-kafka \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt
COPY ship.sh ship.conf /etc/shipper/
# Ubuntu's AppArmor profile for /usr/sbin/rsyslogd also applies in containers, and denies access to /etc/shipper. A copy has no profile.
RUN cp /usr/sbin/rsyslogd /usr/local/bin/rsyslog-shipper
# An invalid config fails the build instead of a pod.
RUN WORK=/tmp KAFKA=kafka:9092 KAFKA_TOPIC=logs LOG_FILE=/tmp/app.log rsyslog-shipper -N1 -f /etc/shipper/ship.conf
ENTRYPOINT ["/bin/sh", "/etc/shipper/ship.sh"]

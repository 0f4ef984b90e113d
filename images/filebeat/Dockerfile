# This image is built where the makers' image cannot be pulled. It has the same user, and the program has the same path.
# Filebeat does not start without a distribution's /etc/os-release.
FROM cascade-lab/debian:bookworm
COPY filebeat /usr/share/filebeat/filebeat
USER 1000
ENTRYPOINT ["/usr/share/filebeat/filebeat"]

# This image is built where the makers' image cannot be pulled. It has the same user and folders, and curl for the chart's liveness probe.
# Filebeat does not start without a distribution's /etc/os-release.
FROM cascade-lab/debian:bookworm
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends curl \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt \
 && install -d -m 775 /usr/share/filebeat/data /usr/share/filebeat/logs \
 && chown 1000 /usr/share/filebeat/data /usr/share/filebeat/logs
COPY filebeat /usr/share/filebeat/filebeat
ENV PATH=/usr/share/filebeat:$PATH
WORKDIR /usr/share/filebeat
USER 1000
ENTRYPOINT ["/usr/share/filebeat/filebeat"]
CMD ["--environment", "container"]

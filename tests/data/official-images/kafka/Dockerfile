FROM cascade-lab/consul:1.2.2 AS busybox
FROM cascade-lab/kafka:4.3.1
COPY --from=busybox /bin/busybox /bin/busybox
RUN mkdir -p /opt/java && ln -s /usr/lib/jvm/java-17-openjdk-* /opt/java/openjdk && rm /usr/bin/java \
 && mkdir -p /etc/kafka/secrets /var/lib/kafka/data /mnt/shared/config \
 && echo appuser:x:1000:1000::/home/appuser:/bin/sh >>/etc/passwd && chown -R 1000 /var/lib/kafka \
 # The official archive of classes is for another class path, and there is no formatted folder.
 && rm -r /opt/kafka/formatted && cp "$(ls /opt/kafka/libs/*.jar | head -1)" /opt/kafka/libs/a-more.jar
RUN ["/bin/busybox", "sh", "-c", "rm /bin/bash; for name in $(busybox --list | grep -vx busybox); do ln -sf busybox /bin/$name; done"]

# This image replaces apache/kafka:4.3.1 where that cannot be pulled. It has Kafka's jars (jars.lock) and Debian's Java 17.
# The lab's manifests call `java -cp '/opt/kafka/libs/*' kafka.Kafka FILE`, which works in both.
FROM cascade-lab/debian:bookworm
RUN mkdir -p /usr/share/man/man1 \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends openjdk-17-jre-headless \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt /usr/share/man
COPY libs/ /opt/kafka/libs/
WORKDIR /opt/kafka
# Format a storage folder for manifests/core/kafka-config.yaml. Copying it saves each new broker a second JVM start
# (6 s while a cluster comes up on 2 cores). The official image has none; the manifest then formats.
RUN printf '%s\n' process.roles=broker,controller node.id=1 controller.quorum.voters=1@127.0.0.1:9093 controller.listener.names=CONTROLLER \
      listeners=INTERNAL://:9092,CONTROLLER://127.0.0.1:9093 advertised.listeners=INTERNAL://kafka:9092 inter.broker.listener.name=INTERNAL \
      listener.security.protocol.map=INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT log.dirs=/opt/kafka/formatted >/tmp/format.properties \
 && java -cp '/opt/kafka/libs/*' kafka.tools.StorageTool format --cluster-id Y2FzY2FkZS1sYWItMDAwMQ --config /tmp/format.properties \
 && test -f formatted/meta.properties
# Create a class data sharing archive from a broker's start. Java uses the archive only with the same class path,
# so both sides list the jars by name; the official image's archive has another class path, so Java ignores it.
RUN cp -r formatted /tmp/data && sed -i 's|^log.dirs=.*|log.dirs=/tmp/data|' /tmp/format.properties \
 && bash -ec 'java -XX:ArchiveClassesAtExit=/opt/kafka/kafka.jsa -XX:+UseSerialGC -cp "$(printf %s: /opt/kafka/libs/*.jar)" kafka.Kafka /tmp/format.properties & \
      for try in {1..600}; do (exec 3<>/dev/tcp/127.0.0.1/9092) 2>/dev/null && break; sleep 0.2; done; kill %1; wait %1 || true' \
 && rm -r /tmp/data /tmp/format.properties && test -f kafka.jsa
EXPOSE 9092
CMD ["java", "-cp", "/opt/kafka/libs/*", "kafka.Kafka"]

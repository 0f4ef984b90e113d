apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka-config
  namespace: lab
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/part-of: cascade-lab
data:
  server.properties: |
    # One node is controller and broker: the incident needs an outage of Kafka, which a quorum would survive.
    process.roles=broker,controller
    node.id=1
    controller.quorum.voters=1@127.0.0.1:9093
    controller.listener.names=CONTROLLER
    listeners=INTERNAL://:9092,EXTERNAL://:19092,CONTROLLER://127.0.0.1:9093
    # The short name matches the first entry of a pod's DNS search list, so it needs only one lookup.
    advertised.listeners=INTERNAL://kafka:9092,EXTERNAL://127.0.0.1:19092
    listener.security.protocol.map=INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
    inter.broker.listener.name=INTERNAL
    log.dirs=/var/lib/kafka/data
    # With one partition, the end offset of `logs` is the number of lines delivered.
    num.partitions=1
    auto.create.topics.enable=true
    default.replication.factor=1
    offsets.topic.replication.factor=1
    offsets.topic.num.partitions=1
    transaction.state.log.replication.factor=1
    transaction.state.log.min.isr=1
    share.coordinator.state.topic.replication.factor=1
    share.coordinator.state.topic.min.isr=1
    group.initial.rebalance.delay.ms=0
    # Nothing may expire while a run is being accounted for; `lab down` removes it all.
    log.retention.ms=-1
    log.retention.bytes=-1
    # Two threads of each kind suit a node with less than one core; the default of 8 I/O threads only adds context switches.
    num.network.threads=2
    num.io.threads=2
    # There is no other broker to hand a partition to.
    controlled.shutdown.enable=false
  log4j2.properties: |
    # The broker logs only warnings, so that its own log does not add to the measured load.
    status=error
    rootLogger.level=warn
    rootLogger.appenderRef.console.ref=console
    appender.console.type=Console
    appender.console.name=console
    appender.console.layout.type=PatternLayout
    appender.console.layout.pattern=%d{ISO8601} %p %c{1} %m%n

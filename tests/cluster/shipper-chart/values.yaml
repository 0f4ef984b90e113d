image: log-agent:1
kafka:
  brokers: [kafka-0.events.svc:9093, kafka-1.events.svc:9093, kafka-2.events.example:9096]
  topics: [shop.logs, archive]
  user: log-agent
  password: ""

"""These modules hold all access to other systems, such as Docker, Kubernetes and Kafka, and turn their exceptions into `LabError`."""

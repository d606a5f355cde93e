# The image that you built from packaging/Containerfile, with its tag.
image: ""
imagePullSecrets: []

# 22 characters from `mainstem kafka-storage random-uuid`. Default: derived from the namespace and the release.
clusterId: ""

# Nodes that are broker and controller: 3 or 5. Their ids begin at 0. The number cannot change later.
nodes: 3
# More brokers, whose ids begin at 100. Decommission the highest ones before you lower the number.
brokers: 0

storage:
  size: 50Gi
  # Default: that of the Kubernetes cluster.
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# Settings of all nodes and brokers, by Kafka's names.
settings:
  default.replication.factor: 3
  offsets.topic.replication.factor: 3
  min.insync.replicas: 2

registry:
  # 0 leaves the schema registry out.
  replicas: 1
  resources:
    requests: {cpu: 50m, memory: 128Mi}
  settings:
    # The cluster's default. The registry waits for that many brokers.
    kafkastore.topic.replication.factor: -1

connect:
  # 0 leaves Connect out.
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  settings:
    group.id: connect
    config.storage.topic: connect-configs
    offset.storage.topic: connect-offsets
    status.storage.topic: connect-status

sql:
  # 0 leaves SQL out.
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 512Mi}
  settings:
    ksql.internal.topic.replicas: 3
    ksql.internal.topic.min.insync.replicas: 2

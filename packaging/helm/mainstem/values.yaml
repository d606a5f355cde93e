# Mainstem's image in a registry of yours, with its tag.
image: ""
imagePullSecrets: []

# 22 characters from `mainstem kafka-storage random-uuid`. Default: derived from the namespace and the release.
clusterId: ""

# Nodes that are broker and controller: 1, 3 or 5. Their ids begin at 0. The number cannot change later.
nodes: 3
# More brokers, whose ids begin at 100. Decommission the highest ones before you lower the number.
brokers: 0

# Spreads pods and replicas over zones, and lets a consumer with `client.rack=ZONE` read in its own.
# Brokers learn their zone from their pod's label topology.kubernetes.io/zone. Without it, only the pods are spread.
zones: false

storage:
  size: 50Gi
  # Default: that of the Kubernetes cluster.
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# Settings of all nodes and brokers, by Kafka's names. With several nodes, topics get three replicas and `acks=all` needs two.
settings: {}

# Topics that the nodes create at their start, unless they exist. No topic is changed or deleted. A change here restarts the nodes.
#   orders: {partitions: 6}
#   users: {replicas: 3, settings: {cleanup.policy: compact}}
topics: {}

# With a `name`, the pods restore their empty volumes from a restore point, and start no broker. It needs `clusterId` and `point`,
# which `mainstem backup list` shows.
restore:
  # A name that no earlier restore had.
  name: ""
  point: 0
  # More options of `mainstem restore`, such as --adopt or --from=s3://backups/kafka.
  options: []

# Two Secrets that turn on TLS, logins and ACLs. Choose this when you install: nodes with and without it cannot form a cluster.
security:
  # Has tls.crt, tls.key and ca.crt. `helm get notes` lists the host names that the certificate needs.
  tlsSecret: ""
  # Has a password under each of the keys admin, node, registry, connect, sql and console.
  # An optional key PART.properties has more settings of that part, such as the console's secret for single sign-on.
  # With the optional key secrets.keys, Connect and SQL encrypt the passwords that they store. `mainstem security secrets enable` makes that file.
  passwordSecret: ""

# A Service for each broker, for clients outside Kubernetes. It needs `security`.
external:
  # LoadBalancer or NodePort. Empty: no outside access.
  type: ""
  # The name that clients connect to. Here and in the annotations, {id} stands for the broker's id.
  host: ""
  annotations: {}
  # LoadBalancer: the port, and the networks that may connect.
  port: 9094
  sourceRanges: []
  # NodePort: each broker gets this port plus its id.
  firstNodePort: 30100

# These are for the pods of nodes and brokers, in Kubernetes' own format. Each part below takes the same keys for its pods.
nodeSelector: {}
tolerations: []
affinity: {}
# Default: spread over machines, and with `zones` over zones, where that is possible.
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
# Default: user and group 10001.
podSecurityContext: {}
env: []
envFrom: []
volumes: []
volumeMounts: []

# OnDelete lets you restart each node and broker yourself.
updateStrategy: RollingUpdate

# The parts. `replicas: 0` leaves one out. With `security`, each can be reached from outside in two ways:
#   service: {type: LoadBalancer, annotations: {}}
#   ingress: {host: console.example.com, tlsSecret: console-tls, className: "", annotations: {}}
# The ingress controller must connect with HTTPS. Most take an annotation for that.
registry:
  replicas: 1
  resources:
    requests: {cpu: 50m, memory: 128Mi}
  settings: {}

connect:
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  settings:
    group.id: connect
    config.storage.topic: connect-configs
    offset.storage.topic: connect-offsets
    status.storage.topic: connect-status

sql:
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 512Mi}
  settings: {}

# Opens SQL to clients of PostgreSQL, at port 15432 of the service RELEASE-psql.
psql: false

console:
  # Default: 1 with `security`, and 0 without. Sessions are in memory, so several consoles need sticky sessions.
  # replicas: 1
  resources:
    requests: {cpu: 50m, memory: 128Mi}
  settings: {}

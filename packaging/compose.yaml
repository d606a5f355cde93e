# Three nodes, a schema registry, a Connect worker, a SQL server and the console. docs/operations/deployment.md explains it.
name: mainstem

x-image: &image
  image: mainstem
  build:
    context: ..
    dockerfile: packaging/Containerfile
  restart: unless-stopped
  stop_grace_period: 1m

x-node: &node
  <<: *image
  command: [server]
  healthcheck:
    test: [CMD, mainstem, cluster, info]
    interval: 5s
    start_period: 1m

x-settings: &settings
  # `mainstem kafka-storage random-uuid` makes another one. It stays with the volumes for good.
  CLUSTER_ID: ${CLUSTER_ID:-bWFpbnN0ZW0tY29tcG9zZQ}
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@node-1:9093,2@node-2:9093,3@node-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_LISTENERS: INTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093,HOST://0.0.0.0:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"

x-client: &client
  <<: *image
  depends_on:
    node-1: {condition: service_healthy}
    node-2: {condition: service_healthy}
    node-3: {condition: service_healthy}

services:
  node-1:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-1:9092,CONTROLLER://node-1:9093,HOST://localhost:19092
    ports: ["127.0.0.1:19092:9094", "127.0.0.1:19644:9644"]
    volumes: ["node-1:/var/lib/mainstem"]
  node-2:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-2:9092,CONTROLLER://node-2:9093,HOST://localhost:29092
    ports: ["127.0.0.1:29092:9094", "127.0.0.1:29644:9644"]
    volumes: ["node-2:/var/lib/mainstem"]
  node-3:
    <<: *node
    environment:
      <<: *settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node-3:9092,CONTROLLER://node-3:9093,HOST://localhost:39092
    ports: ["127.0.0.1:39092:9094", "127.0.0.1:39644:9644"]
    volumes: ["node-3:/var/lib/mainstem"]
  registry:
    <<: *client
    command:
      - registry
      - server
      - --override=kafkastore.bootstrap.servers=node-1:9092,node-2:9092,node-3:9092
      - --override=listeners=http://0.0.0.0:8081
      - --override=host.name=registry
    ports: ["127.0.0.1:8081:8081"]
  connect:
    <<: *client
    command:
      - connect
      - run
      - --override=bootstrap.servers=node-1:9092,node-2:9092,node-3:9092
      - --override=listeners=http://0.0.0.0:8083
      - --override=rest.advertised.host.name=connect
      - --override=schema.registry.url=http://registry:8081
      - --override=group.id=connect
      - --override=config.storage.topic=connect-configs
      - --override=offset.storage.topic=connect-offsets
      - --override=status.storage.topic=connect-status
    ports: ["127.0.0.1:8083:8083"]
  sql:
    <<: *client
    command:
      - sql
      - server
      - --override=bootstrap.servers=node-1:9092,node-2:9092,node-3:9092
      - --override=listeners=http://0.0.0.0:8088
      - --override=ksql.connect.url=http://connect:8083
      - --override=ksql.schema.registry.url=http://registry:8081
      - --override=mainstem.postgres.listeners=0.0.0.0:15432
    ports: ["127.0.0.1:8088:8088", "127.0.0.1:15432:15432"]
  console:
    <<: *client
    command:
      - console
      - --listen=0.0.0.0
      - --bootstrap-server=node-1:9092,node-2:9092,node-3:9092
      - --registry=http://registry:8081
      - --connect=http://connect:8083
      - --sql=http://sql:8088
    ports: ["127.0.0.1:8080:8080"]

volumes:
  node-1:
  node-2:
  node-3:

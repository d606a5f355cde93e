# The platform with TLS, logins and ACLs, from the files of `mainstem security init`. docs/operations/deployment.md explains it.
name: mainstem-secure

x-image: &image
  image: mainstem
  build:
    context: ..
    dockerfile: packaging/Containerfile
  user: ${OWNER:?the user and group that own the files}
  restart: unless-stopped
  stop_grace_period: 1m

x-node: &node
  <<: *image
  command: [server, /var/lib/mainstem/server.properties]
  environment:
    KAFKA_LOG_DIRS: /var/lib/mainstem/data

services:
  node-1:
    <<: *node
    networks: {default: {aliases: [node-1.localhost]}}
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["${SECURE:?}/node-1:/var/lib/mainstem"]
  node-2:
    <<: *node
    networks: {default: {aliases: [node-2.localhost]}}
    ports: ["127.0.0.1:29092:29092"]
    volumes: ["${SECURE:?}/node-2:/var/lib/mainstem"]
  node-3:
    <<: *node
    networks: {default: {aliases: [node-3.localhost]}}
    ports: ["127.0.0.1:39092:39092"]
    volumes: ["${SECURE:?}/node-3:/var/lib/mainstem"]
  console:
    <<: *image
    command: [console, --listen=0.0.0.0, --file, /var/lib/mainstem/console/server.properties]
    volumes: ["${SECURE:?}/console:/var/lib/mainstem/console"]
    # The four servers share this network, as they would share a machine.
    extra_hosts: ["mainstem.localhost:127.0.0.1"]
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8081:8081", "127.0.0.1:8083:8083", "127.0.0.1:8088:8088"]
  registry:
    <<: *image
    command: [registry, server, /var/lib/mainstem/registry/server.properties]
    volumes: ["${SECURE:?}/registry:/var/lib/mainstem/registry"]
    network_mode: service:console
  connect:
    <<: *image
    command: [connect, run, /var/lib/mainstem/connect/server.properties]
    volumes: ["${SECURE:?}/connect:/var/lib/mainstem/connect"]
    network_mode: service:console
  sql:
    <<: *image
    command: [sql, server, /var/lib/mainstem/sql/server.properties]
    volumes: ["${SECURE:?}/sql:/var/lib/mainstem/sql"]
    network_mode: service:console

{{/* The settings files. They hold no secret: nodes read the passwords through a provider, and prepare.sh adds those of the parts. */}}

{{/* Takes `root` and a `member`. */}}
{{- define "mainstem.nodeSettings" -}}
{{- $isSecured := include "mainstem.secured" .root | empty | not }}
{{- $isNode := lt (int .member.id) 100 }}
{{- $protocol := ternary "SASL_SSL" "PLAINTEXT" $isSecured }}
{{- $host := printf "%s.%s" .member.pod (include "mainstem.domain" .root) }}
{{- $names := list $protocol "CONTROLLER" }}
{{- $listeners := printf "%s://0.0.0.0:9092" $protocol }}
{{- $advertised := printf "%s://%s:9092" $protocol $host }}
{{- if $isNode }}
{{- $listeners = print $listeners ",CONTROLLER://0.0.0.0:9093" }}
{{- $advertised = printf "%s,CONTROLLER://%s:9093" $advertised $host }}
{{- end }}
{{- if (.root.Values.external).type }}
{{- $names = append $names "EXTERNAL" }}
{{- $listeners = print $listeners ",EXTERNAL://0.0.0.0:9094" }}
{{- $advertised = printf "%s,EXTERNAL://%s:%v" $advertised .member.host .member.port }}
{{- end -}}
node.id={{ .member.id }}
process.roles={{ ternary "broker,controller" "broker" $isNode }}
controller.quorum.voters={{ include "mainstem.voters" .root }}
controller.listener.names=CONTROLLER
listeners={{ $listeners }}
advertised.listeners={{ $advertised }}
log.dirs=/var/lib/mainstem
mainstem.admin.listener=0.0.0.0:9644
default.replication.factor={{ min .root.Values.nodes 3 }}
offsets.topic.replication.factor={{ min .root.Values.nodes 3 }}
min.insync.replicas={{ min .root.Values.nodes 2 }}
{{- if $isSecured }}
listener.security.protocol.map={{ join ":SASL_SSL," $names }}:SASL_SSL
inter.broker.listener.name=SASL_SSL
config.providers=secret
config.providers.secret.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
ssl.keystore.type=PEM
ssl.keystore.key=${secret:/etc/mainstem/tls:tls.key}
ssl.keystore.certificate.chain=${secret:/etc/mainstem/tls:tls.crt}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/mainstem/tls/ca.crt
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:node
{{- $connect := (.root.Values.connect).settings | default dict }}
mainstem.acl.reserved.prefixes=@platform{{ range list "config" "offset" "status" }},{{ get $connect (print . ".storage.topic") }}{{ end }}
{{- with $own := get (.root.Values.settings | default dict) "super.users" }}
{{- range list "User:admin" "User:node" }}
{{- if not (nospace $own | splitList ";" | has .) }}
{{- fail (printf "`super.users` must keep %s; it is `%s`" . $own) }}
{{- end }}
{{- end }}
{{- end }}
# PLAIN is for the users in the Secret, and SCRAM for those of `mainstem user create`.
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
{{- $users := dict "SASL_SSL" "admin node registry connect sql console" "CONTROLLER" "admin node" "EXTERNAL" "admin" }}
{{- range $name := $names }}
{{- range list 256 512 }}
listener.name.{{ lower $name }}.scram-sha-{{ . }}.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
listener.name.{{ lower $name }}.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  {{- range get $users $name | splitList " " }}
  user_{{ . }}="${secret:/etc/mainstem/passwords:{{ . }}}" \
  {{- end }}
  username="node" password="${secret:/etc/mainstem/passwords:node}";
{{- end }}
{{- end }}
{{- end }}

{{/* Takes `root` and a `prefix` for the keys. */}}
{{- define "mainstem.clientSettings" -}}
{{ .prefix }}bootstrap.servers={{ include "mainstem.bootstrap" .root }}
{{- if include "mainstem.secured" .root }}
{{ .prefix }}security.protocol=SASL_SSL
{{ .prefix }}sasl.mechanism=PLAIN
{{ .prefix }}ssl.truststore.location=/etc/mainstem/tls/ca.crt
{{- end }}
{{- end }}

{{/* Takes `root` and the `component`. */}}
{{- define "mainstem.partSettings" -}}
{{- $isSecured := include "mainstem.secured" .root }}
{{- $parts := include "mainstem.parts" .root | fromJson }}
{{- $part := get $parts .component }}
{{- include "mainstem.clientSettings" (dict "root" .root "prefix" (eq .component "registry" | ternary "kafkastore." "")) }}
{{- if ne .component "console" }}
listeners={{ $part.scheme }}://0.0.0.0:{{ $part.port }}
{{- end }}
{{- if $isSecured }}
mainstem.http.authentication=cluster
mainstem.http.ssl.certificate.location=/etc/mainstem/tls/tls.crt
mainstem.http.ssl.key.location=/etc/mainstem/tls/tls.key
mainstem.{{ eq .component "console" | ternary "console" "http" }}.ssl.truststore.location=/etc/mainstem/tls/ca.crt
{{- end }}
{{- if eq .component "connect" }}
{{- range list "config" "offset" "status" }}
{{ . }}.storage.replication.factor=-1
{{- end }}
{{- /* A new pod can have another address, so its tasks must not wait for the old one. */}}
scheduled.rebalance.max.delay.ms=3000
{{- /* A sink with the group protocol `consumer` refuses this setting, so an upgrade does not add it. */}}
{{- $own := (.root.Values.connect).settings | default dict }}
{{- $hasConflict := or (hasKey $own "consumer.group.protocol") (hasKey $own "consumer.heartbeat.interval.ms") (hasKey (.root.Values.settings | default dict) "group.min.session.timeout.ms") }}
{{- if and (not $hasConflict) (include "mainstem.isNewOrHas" (dict "root" .root "key" "consumer.session.timeout.ms")) }}
consumer.session.timeout.ms=10000
{{- end }}
{{- end }}
{{- if eq .component "sql" }}
ksql.streams.state.dir=/var/lib/mainstem
{{- if .root.Values.psql }}
mainstem.postgres.listeners=0.0.0.0:15432
{{- end }}
{{- with $parts.connect }}
ksql.connect.url={{ .url }}
{{- end }}
{{- with $parts.registry }}
ksql.schema.registry.url={{ .url }}
{{- if $isSecured }}
ksql.schema.registry.ssl.truststore.location=/etc/mainstem/tls/ca.crt
ksql.schema.registry.basic.auth.credentials.source=USER_INFO
{{- end }}
{{- end }}
{{- else if and $parts.registry (ne .component "registry") }}
schema.registry.url={{ $parts.registry.url }}
{{- end }}
{{- if eq .component "console" }}
{{- with $parts.connect }}
mainstem.console.connect.url.default={{ .url }}
{{- end }}
{{- with $parts.sql }}
mainstem.console.sql.url={{ .url }}
{{- end }}
{{- end }}
{{- end }}

{{/* Whether the release is new, or its settings already have a `key`. Without a cluster, as under Argo CD, each upgrade looks like an installation, so none counts as new. */}}
{{- define "mainstem.isNewOrHas" -}}
{{- $isNew := and .root.Release.IsInstall (lookup "v1" "ConfigMap" .root.Release.Namespace "") }}
{{- if or $isNew (lookup "v1" "ConfigMap" .root.Release.Namespace (print .root.Release.Name "-settings") | toJson | contains .key) }}true{{ end }}
{{- end }}

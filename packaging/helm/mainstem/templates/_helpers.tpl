{{/*
`helm upgrade --reuse-values` has no values that the installed chart lacked. So templates read them as `(.Values.a).b`, with defaults.
*/}}

{{- define "mainstem.labels" -}}
app.kubernetes.io/name: mainstem
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The domain of all nodes and brokers. */}}
{{- define "mainstem.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "mainstem.bootstrap" -}}
{{- $servers := list }}
{{- range until (int .Values.nodes) }}
{{- $servers = append $servers (printf "%s-node-%d.%s:9092" $.Release.Name . (include "mainstem.domain" $)) }}
{{- end }}
{{- join "," $servers }}
{{- end }}

{{- define "mainstem.voters" -}}
{{- $voters := list }}
{{- range until (int .Values.nodes) }}
{{- $voters = append $voters (printf "%d@%s-node-%d.%s:9093" . $.Release.Name . (include "mainstem.domain" $)) }}
{{- end }}
{{- join "," $voters }}
{{- end }}

{{/* The domain of the pods of the registry, Connect and SQL in a secured cluster. */}}
{{- define "mainstem.partsDomain" -}}
{{ .Release.Name }}-parts.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Not empty if the cluster has TLS, logins and ACLs. */}}
{{- define "mainstem.secured" -}}
{{- if and (.Values.security).tlsSecret (.Values.security).passwordSecret -}}
true
{{- else if or (.Values.security).tlsSecret (.Values.security).passwordSecret }}
{{- fail "set both `security.tlsSecret` and `security.passwordSecret`" }}
{{- end }}
{{- end }}

{{/* JSON: the replicas, the port and the URL of each part that is installed. */}}
{{- define "mainstem.parts" -}}
{{- $scheme := include "mainstem.secured" . | empty | ternary "http" "https" }}
{{- $parts := dict }}
{{- range $name, $port := dict "registry" 8081 "connect" 8083 "sql" 8088 "console" 8080 }}
{{- $default := and (eq $name "console") (eq $scheme "https") | ternary 1 0 }}
{{- $replicas := get $.Values $name | default dict | dig "replicas" $default | int }}
{{- if gt $replicas 0 }}
{{- $url := printf "%s://%s-%s.%s.svc:%d" $scheme $.Release.Name $name $.Release.Namespace $port }}
{{- $_ := set $parts $name (dict "replicas" $replicas "port" $port "scheme" $scheme "url" $url) }}
{{- end }}
{{- end }}
{{- toJson $parts }}
{{- end }}

{{/* JSON: the id and the outside address of each node and broker, by the name of its pod. */}}
{{- define "mainstem.members" -}}
{{- $external := .Values.external | default dict }}
{{- $members := dict }}
{{- range $id := concat (until (int .Values.nodes)) (untilStep 100 (int (add 100 .Values.brokers)) 1) }}
{{- $host := $external.host | default "" | replace "{id}" (toString $id) }}
{{- $port := $external.port | default 9094 }}
{{- if eq (toString $external.type) "NodePort" }}
{{- $port = add ($external.firstNodePort | default 30100) $id }}
{{- end }}
{{- $pod := printf "%s-%s-%d" $.Release.Name (lt $id 100 | ternary "node" "broker") $id }}
{{- $_ := set $members $pod (dict "id" $id "pod" $pod "host" $host "port" $port) }}
{{- end }}
{{- toJson $members }}
{{- end }}

{{/* Takes a flag and settings, and makes arguments. toJson keeps large numbers from being written with an exponent. */}}
{{- define "mainstem.overrides" -}}
{{- range $key, $value := .settings }}
- {{ printf "%s%s=%s" $.flag $key (ternary (toString $value) (toJson $value) (kindIs "string" $value)) | quote }}
{{- end }}
{{- end }}

{{/* Writes the value `topics` for MAINSTEM_TOPICS. Only JSON prints a large number without an exponent. */}}
{{- define "mainstem.topics" -}}
{{- range $name, $topic := . }}
{{- $name }}:{{ $topic.partitions | default "" }}:{{ $topic.replicas | default "" }}
{{- range $key, $value := $topic.settings }}:{{ $key }}=[{{ kindIs "string" $value | ternary $value (toJson $value) }}]{{ end }},
{{- end }}
{{- end }}

{{- $isSecured := include "mainstem.secured" . | empty | not }}
{{- if $isSecured }}
# The servers of a part call each other. With TLS, each needs a name that is in the certificate.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-parts
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "mainstem.labels" . | nindent 4 }}
    mainstem/role: part
{{- end }}
{{- range $name, $part := include "mainstem.parts" . | fromJson }}
{{- $values := get $.Values $name | default dict }}
{{- $pod := dict "root" $ "values" $values "component" $name }}
{{- $hasPodNames := and $isSecured (ne $name "console") }}
{{- $host := ternary (printf "$(POD_NAME).%s" (include "mainstem.partsDomain" $)) "$(POD_IP)" $hasPodNames }}
{{- $file := printf "/etc/mainstem/%s/%s.properties" (ternary "private" "settings" $isSecured) $name }}
{{- $type := ($values.service).type | default "ClusterIP" }}
{{- if and (not $isSecured) (or $values.ingress (ne $type "ClusterIP")) }}
{{- fail (printf "`%s` would be open to the outside without a login; set `security`" $name) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  annotations: {{ ($values.service).annotations | default dict | toJson }}
spec:
  type: {{ $type }}
  selector:
    {{- include "mainstem.selector" $pod | nindent 4 }}
  ports:
    - {name: {{ $part.scheme }}, appProtocol: {{ $part.scheme }}, port: {{ $part.port }}}
{{- if and (eq $name "sql") $.Values.psql }}
---
# A service of its own, so that a load balancer for the REST API does not publish this port, too.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-psql
spec:
  selector:
    {{- include "mainstem.selector" $pod | nindent 4 }}
  ports:
    - {name: postgres, port: 15432}
{{- end }}
{{- with $values.ingress }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  annotations: {{ .annotations | default dict | toJson }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - {hosts: [{{ quote .host }}], secretName: {{ quote .tlsSecret }}}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $.Release.Name }}-{{ $name }}, port: {number: {{ $part.port }}}}
{{- end }}
---
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" $hasPodNames }}
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
spec:
  replicas: {{ $part.replicas }}
  {{- if $hasPodNames }}
  serviceName: {{ $.Release.Name }}-parts
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      {{- include "mainstem.selector" $pod | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mainstem.podLabels" $pod | nindent 8 }}
        mainstem/role: part
      {{- $checksum := dict "mainstem/settings" (include "mainstem.partSettings" $pod | sha256sum) }}
      {{- /* With security, the metrics of a part need a login, which annotations cannot give. */}}
      {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $part.port) }}
      annotations: {{ merge $checksum ($values.podAnnotations | default dict) (ternary (dict) $scrape $isSecured) | toJson }}
    spec:
      {{- include "mainstem.pod" $pod | nindent 6 }}
      containers:
        - {{ include "mainstem.container" $pod | indent 10 | trim }}
          args:
            {{- if eq $name "registry" }}
            - registry
            - server
            - --override=host.name={{ $host }}
            {{- else if eq $name "connect" }}
            - connect
            - run
            - --override=rest.advertised.host.name={{ $host }}
            {{- if $.Values.zones }}
            - --override=consumer.client.rack=$(POD_ZONE)
            {{- end }}
            {{- else if eq $name "sql" }}
            - sql
            - server
            - --override=ksql.advertised.listener={{ $part.scheme }}://{{ $host }}:{{ $part.port }}
            {{- if $.Values.zones }}
            - --override=ksql.streams.consumer.client.rack=$(POD_ZONE)
            {{- end }}
            {{- else }}
            - console
            - --listen=0.0.0.0
            - --file
            {{- end }}
            - {{ $file }}
            {{- $flag := eq $name "console" | ternary "-X" "--override=" }}
            {{- include "mainstem.overrides" (dict "flag" $flag "settings" $values.settings) | indent 12 }}
          env:
            {{- include "mainstem.env" $pod | nindent 12 }}
          ports:
            - {name: {{ $part.scheme }}, containerPort: {{ $part.port }}}
          {{- if eq $name "sql" }}
            {{- if $.Values.psql }}
            - {name: postgres, containerPort: 15432}
            {{- end }}
          livenessProbe:
            httpGet: {scheme: {{ upper $part.scheme }}, port: {{ $part.port }}, path: /chc/live}
            timeoutSeconds: 5
            failureThreshold: 6
          {{- end }}
          {{- /* A registry serves known schemas while the cluster is away, when its /readyz fails. */}}
          {{- $path := get (dict "registry" "/livez" "connect" "/health" "sql" "/chc/ready" "console" "/login") $name }}
          readinessProbe:
            httpGet: {scheme: {{ upper $part.scheme }}, port: {{ $part.port }}, path: {{ $path }}}
            timeoutSeconds: 5
            periodSeconds: 5
{{- end }}

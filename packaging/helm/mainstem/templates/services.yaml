{{- range $name, $port := dict "registry" 8081 "connect" 8083 "sql" 8088 }}
{{- $values := get $.Values $name }}
{{- $registry := printf "http://%s-registry.%s.svc:8081" $.Release.Name $.Release.Namespace }}
{{- /* `helm upgrade --reuse-values` has no values for a part that the installed chart lacked. */}}
{{- $hasRegistry := and $.Values.registry (gt (int $.Values.registry.replicas) 0) }}
{{- if and $values (gt (int $values.replicas) 0) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
spec:
  selector:
    {{- include "mainstem.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    - {name: http, port: {{ $port }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
spec:
  replicas: {{ $values.replicas }}
  selector:
    matchLabels:
      {{- include "mainstem.labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
  template:
    metadata:
      labels:
        {{- include "mainstem.labels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $name }}
    spec:
      {{- include "mainstem.pod" $ | nindent 6 }}
      containers:
        - {{ include "mainstem.container" $ | indent 10 | trim }}
          args:
            {{- if eq $name "registry" }}
            - registry
            - server
            - --override=host.name=$(POD_IP)
            {{- else if eq $name "connect" }}
            - connect
            - run
            - --override=rest.advertised.host.name=$(POD_IP)
            {{- if $hasRegistry }}
            - --override=schema.registry.url={{ $registry }}
            {{- end }}
            {{- else }}
            - sql
            - server
            {{- if $hasRegistry }}
            - --override=ksql.schema.registry.url={{ $registry }}
            {{- end }}
            {{- if gt (int $.Values.connect.replicas) 0 }}
            - --override=ksql.connect.url=http://{{ $.Release.Name }}-connect.{{ $.Release.Namespace }}.svc:8083
            {{- end }}
            {{- end }}
            - --override={{ if eq $name "registry" }}kafkastore.{{ end }}bootstrap.servers={{ include "mainstem.bootstrap" $ }}
            - --override=listeners=http://0.0.0.0:{{ $port }}
            {{- include "mainstem.overrides" $values.settings | indent 12 }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: {{ $port }}}
          {{- if eq $name "sql" }}
          livenessProbe:
            httpGet: {port: {{ $port }}, path: /chc/live}
            timeoutSeconds: 5
            failureThreshold: 6
          {{- end }}
          readinessProbe:
            httpGet: {port: {{ $port }}, path: {{ get (dict "registry" "/livez" "connect" "/health" "sql" "/chc/ready") $name }}}
            timeoutSeconds: 5
            periodSeconds: 5
          resources: {{ toJson $values.resources }}
{{- end }}
{{- end }}

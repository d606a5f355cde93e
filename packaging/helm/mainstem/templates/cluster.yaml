# Gives each pod a name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "mainstem.labels" . | nindent 4 }}
    app.kubernetes.io/component: cluster
  ports:
    - {name: kafka, port: 9092}
    - {name: controller, port: 9093}
    - {name: admin, port: 9644}
---
# The bootstrap address of clients. It leads to ready brokers only.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector:
    {{- include "mainstem.labels" . | nindent 4 }}
    app.kubernetes.io/component: cluster
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "mainstem.labels" . | nindent 6 }}
      app.kubernetes.io/component: cluster
{{- $members := include "mainstem.members" . | fromJson }}
{{- $clusterId := .Values.clusterId | default (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 21 | printf "%sA") }}
{{- range $role := list "node" "broker" }}
{{- $isNode := eq $role "node" }}
{{- if or $isNode (gt (int $.Values.brokers) 0) }}
{{- $pod := dict "root" $ "values" $.Values "component" "cluster" }}
{{- $first := get $members (printf "%s-%s-%d" $.Release.Name $role (ternary 0 100 $isNode)) }}
{{- $settings := include "mainstem.nodeSettings" (dict "root" $ "member" $first) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ $role }}
  {{- if $isNode }}
  {{- /* New nodes with empty logs could be a majority, and would found an empty cluster. */}}
  {{- $nodes := toString $.Values.nodes }}
  {{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $.Release.Name $role) }}
  {{- /* An earlier chart wrote no annotation. */}}
  {{- $replicas := dig "spec" "replicas" 0 $set | default $nodes | toString }}
  {{- $installed := dig "metadata" "annotations" "mainstem/nodes" $replicas $set }}
  {{- if ne $installed $nodes }}
  {{- fail (printf "`nodes` must stay %s, and cannot become %s; raise `brokers` to grow" $installed $nodes) }}
  {{- end }}
  annotations: {mainstem/nodes: {{ quote $nodes }}}
  {{- end }}
spec:
  serviceName: {{ $.Release.Name }}-nodes
  replicas: {{ ternary $.Values.nodes $.Values.brokers $isNode }}
  {{- if not $isNode }}
  ordinals: {start: 100}
  {{- end }}
  # Each node waits for a majority, so none can start alone.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  updateStrategy: {type: {{ $.Values.updateStrategy | default "RollingUpdate" }}}
  selector:
    matchLabels:
      {{- include "mainstem.labels" $ | nindent 6 }}
      mainstem/role: {{ $role }}
  template:
    metadata:
      labels:
        {{- include "mainstem.podLabels" $pod | nindent 8 }}
        mainstem/role: {{ $role }}
      {{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9644" "mainstem/settings" (sha256sum $settings) }}
      annotations: {{ merge (dict) ($.Values.podAnnotations | default dict) $annotations | toJson }}
    spec:
      {{- include "mainstem.pod" $pod | nindent 6 }}
      containers:
        {{- if dig "restore" "name" "" $.Values.AsMap }}
        - {{ include "mainstem.restore" $pod | indent 10 | trim }}
        {{- else }}
        - {{ include "mainstem.container" $pod | indent 10 | trim }}
          args:
            - server
            - /etc/mainstem/settings/$(POD_NAME).properties
            {{- if $.Values.zones }}
            - --override=broker.rack=$(POD_ZONE)
            - --override=replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
            {{- end }}
            {{- include "mainstem.overrides" (dict "flag" "--override=" "settings" $.Values.settings) | indent 12 }}
          env:
            - {name: CLUSTER_ID, value: {{ $clusterId | quote }}}
            {{- include "mainstem.env" $pod | nindent 12 }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: admin, containerPort: 9644}
          livenessProbe:
            httpGet: {port: 9644, path: /livez}
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget and rolling updates go by readiness, so a pod that still copies must not have it.
          readinessProbe:
            httpGet: {port: 9644, path: "/readyz?replicas=in-sync"}
            timeoutSeconds: 5
            periodSeconds: 5
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $.Values.storage.size | quote }}}
{{- end }}
{{- end }}

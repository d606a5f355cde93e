{{/* What all pods share. Each template takes `root`, the `component` ("cluster" or a part), and its `values`. */}}

{{- define "mainstem.selector" -}}
{{ include "mainstem.labels" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "mainstem.podLabels" -}}
{{ merge (include "mainstem.selector" . | fromYaml) (.values.podLabels | default dict) | toYaml }}
{{- end }}

{{- define "mainstem.pod" -}}
# The variables of services would be read as settings.
enableServiceLinks: false
automountServiceAccountToken: false
terminationGracePeriodSeconds: 120
imagePullSecrets: {{ toJson .root.Values.imagePullSecrets }}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" "serviceAccountName" }}
{{- with get $.values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
topologySpreadConstraints:
  {{- range .values.topologySpreadConstraints }}
  - {{ toJson . }}
  {{- else }}
  {{- $keys := list "kubernetes.io/hostname" }}
  {{- if $.root.Values.zones }}
  {{- $keys = append $keys "topology.kubernetes.io/zone" }}
  {{- end }}
  {{- range $keys }}
  - maxSkew: 1
    topologyKey: {{ . }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "mainstem.selector" $ | nindent 8 }}
  {{- end }}
  {{- end }}
securityContext:
  {{- with .values.podSecurityContext }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- end }}
volumes:
  - {name: settings, configMap: {name: {{ .root.Release.Name }}-settings}}
  - {name: temporary, emptyDir: {}}
  {{- if ne .component "cluster" }}
  - {name: data, emptyDir: {}}
  {{- end }}
  {{- range .values.volumes }}
  - {{ toJson . }}
  {{- end }}
{{- if include "mainstem.secured" .root }}
  - {name: tls, secret: {secretName: {{ quote .root.Values.security.tlsSecret }}}}
  - {name: passwords, secret: {secretName: {{ quote .root.Values.security.passwordSecret }}}}
  - {name: private, emptyDir: {medium: Memory}}
initContainers:
  - name: prepare
    {{- include "mainstem.runtime" . | nindent 4 }}
    command: [bash, /etc/mainstem/settings/prepare.sh, {{ .component }}]
    {{- if eq .component "registry" }}
    args:
      - {{ get (.values.settings | default dict) "kafkastore.topic" | default "_schemas" | quote }}
      - {{ get (.values.settings | default dict) "schema.registry.group.id" | default "schema-registry" | quote }}
    {{- end }}
    {{- $own := .values.settings | default dict }}
    {{- if and (eq .component "connect") (hasKey $own "config.storage.topic") }}
    args:
      {{- range list "config" "offset" "status" }}
      - {{ get $own (print . ".storage.topic") | quote }}
      {{- end }}
    {{- end }}
    volumeMounts:
      - {name: settings, mountPath: /etc/mainstem/settings}
      - {name: tls, mountPath: /etc/mainstem/tls}
      - {name: passwords, mountPath: /etc/mainstem/passwords}
      - {name: private, mountPath: /etc/mainstem/private}
{{- end }}
{{- end }}

{{- define "mainstem.runtime" -}}
image: {{ required "set `image` to Mainstem's image in a registry of yours" .root.Values.image | quote }}
resources: {{ toJson (.values.resources | default dict) }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "mainstem.container" -}}
name: mainstem
{{ include "mainstem.runtime" . }}
volumeMounts:
  - {name: data, mountPath: /var/lib/mainstem}
  - {name: temporary, mountPath: /tmp}
  - {name: settings, mountPath: /etc/mainstem/settings}
  {{- if include "mainstem.secured" .root }}
  - {name: tls, mountPath: /etc/mainstem/tls}
  - {name: private, mountPath: /etc/mainstem/private}
  {{- /* A connector can read files, so a part gets only its own password. */}}
  {{- if eq .component "cluster" }}
  - {name: passwords, mountPath: /etc/mainstem/passwords}
  {{- end }}
  {{- end }}
  {{- range .values.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- with .values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
command: {{ .command | default (list "mainstem") | toJson }}
{{- end }}

{{- define "mainstem.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
{{- if .root.Values.zones }}
- name: POD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
{{- if eq .component "cluster" }}
- name: POD_INDEX
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
{{- with .root.Values.topics }}
- name: MAINSTEM_TOPICS
  value: {{ include "mainstem.topics" . | quote }}
{{- end }}
{{- if include "mainstem.secured" .root }}
# Has the administrator's profile, for `kubectl exec POD -- mainstem ...`.
- {name: XDG_CONFIG_HOME, value: /etc/mainstem/private/profiles}
{{- end }}
{{- else }}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- end }}
{{- range .values.env }}
- {{ toJson . }}
{{- end }}
{{- end }}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-settings
data:
  {{- range $pod, $member := include "mainstem.members" . | fromJson }}
  {{ $pod }}.properties: |
    {{- include "mainstem.nodeSettings" (dict "root" $ "member" $member) | nindent 4 }}
  {{- end }}
  {{- range $name, $_ := include "mainstem.parts" . | fromJson }}
  {{ $name }}.properties: |
    {{- include "mainstem.partSettings" (dict "root" $ "component" $name) | nindent 4 }}
  {{- end }}
  {{- if include "mainstem.secured" . }}
  admin.properties: |
    {{- include "mainstem.clientSettings" (dict "root" . "prefix" "") | nindent 4 }}
  prepare.sh: |
    {{- .Files.Get "files/prepare.sh" | nindent 4 }}
  {{- end }}

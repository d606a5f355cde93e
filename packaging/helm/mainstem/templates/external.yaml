{{- $external := .Values.external }}
{{- if ($external).type }}
{{- if not (include "mainstem.secured" .) }}
{{- fail "`external` would open the cluster without a login; set `security`" }}
{{- end }}
{{- $members := include "mainstem.members" . | fromJson }}
{{- $host := required "set `external.host` to the name that clients connect to" $external.host }}
{{- if and (eq $external.type "LoadBalancer") (gt (len $members) 1) (not (contains "{id}" $host)) }}
{{- fail (printf "each broker has a load balancer of its own, so `external.host` needs {id}; it is `%s`" $host) }}
{{- end }}
{{- if and (eq $external.type "NodePort") $external.sourceRanges }}
{{- fail "`external.sourceRanges` works only with the type LoadBalancer" }}
{{- end }}
{{- range $members }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .pod }}-external
  annotations: {{ $external.annotations | default dict | toJson | replace "{id}" (toString .id) }}
spec:
  type: {{ $external.type }}
  # Clients learn from the cluster which brokers lead, and a broker can lead before it is ready.
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ .pod }}
  ports:
    - name: kafka
      port: {{ .port }}
      targetPort: 9094
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ .port }}
      {{- end }}
{{- end }}
{{- end }}

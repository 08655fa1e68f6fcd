apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "warren.name" . }}
  labels: {{- include "warren.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
{{- if .Values.networkPolicy.enabled }}
---
# Only Warren nodes may reach the gossip and peer ports. Other pods may reach the client ports, management and metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "warren.name" . }}
  labels: {{- include "warren.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "warren.selector" . | nindent 14 }}
      ports:
        - {port: gossip}
        - {port: gossip-udp, protocol: UDP}
        - {port: peer}
    - ports:
        - {port: amqp}
        {{- if include "warren.tlsSecret" . }}
        - {port: amqps}
        {{- end }}
        {{- range include "warren.listeners" . | fromJsonArray }}
        - {port: {{ .name }}}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector: {matchLabels: {{ include "warren.testLabels" $ }}}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - {port: management}
        {{- if include "warren.tlsSecret" . }}
        - {port: management-tls}
        {{- end }}
      {{- with .Values.networkPolicy.management | default .Values.networkPolicy.clients }}
      from:
        - podSelector: {matchLabels: {{ include "warren.testLabels" $ }}}
        {{- concat . (get $.Values.networkPolicy "standby" | default list) | toYaml | nindent 8 }}
      {{- end }}
    - ports:
        - {port: prometheus}
      {{- with .Values.networkPolicy.metrics }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}

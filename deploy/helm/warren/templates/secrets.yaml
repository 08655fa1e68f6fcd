{{- $forTopologyOperator := dig "secret" "enabled" false (get .Values "topologyOperator" | default dict) }}
{{- if and $forTopologyOperator .Values.auth.existingSecret }}
{{- fail "topologyOperator.secret.enabled cannot be combined with auth.existingSecret; use that Secret as the connectionSecret, as described in docs/operate/operators.md" }}
{{- end }}
{{- if not .Values.auth.existingSecret }}
{{- $password := include "warren.kept" (dict "root" . "secret" (include "warren.authSecret" .) "key" "password" "value" .Values.auth.password) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "warren.authSecret" . }}
  labels: {{- include "warren.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep} # kept like the volumes, whose data needs the same credentials
type: Opaque
data:
  username: {{ .Values.auth.username | b64enc }}
  password: {{ $password }}
---
{{- if $forTopologyOperator }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "warren.name" . }}-topology
  labels:
    {{- include "warren.labels" . | nindent 4 }}
    rabbitmq.com/topology-operator: "true" # the operator reads only Secrets with this label
type: Opaque
data:
  uri: {{ printf "http://%s.%s.svc:15672" (include "warren.name" .) .Release.Namespace | b64enc }}
  username: {{ .Values.auth.username | b64enc }}
  password: {{ $password }}
---
{{- end }}
{{- end }}
{{- if not .Values.cluster.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "warren.clusterSecret" . }}
  labels: {{- include "warren.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep} # kept like the volumes, whose data needs the same credentials
type: Opaque
data:
  secret: {{ include "warren.kept" (dict "root" . "secret" (include "warren.clusterSecret" .) "key" "secret" "value" "") }}
{{- end }}

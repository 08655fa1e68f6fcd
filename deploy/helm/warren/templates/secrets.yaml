{{- if not .Values.auth.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "warren.authSecret" . }}
  labels: {{- include "warren.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep} # kept like the volumes, whose data needs the same credentials
type: Opaque
data:
  username: {{ .Values.auth.username | b64enc }}
  password: {{ include "warren.kept" (dict "root" . "secret" (include "warren.authSecret" .) "key" "password" "value" .Values.auth.password) }}
---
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

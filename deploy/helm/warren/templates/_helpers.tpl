{{- define "warren.name" -}}
{{- if contains "warren" .Release.Name }}{{ .Release.Name | trunc 48 | trimSuffix "-" }}{{ else }}{{ printf "%s-warren" (.Release.Name | trunc 41 | trimSuffix "-") }}{{ end }}
{{- end }}

{{- define "warren.selector" -}}
app.kubernetes.io/name: warren
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "warren.labels" -}}
{{ include "warren.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/component: broker
app.kubernetes.io/part-of: warren
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* Labels of the helm test pod and the standby job, which the NetworkPolicy admits. */ -}}
{{- define "warren.testLabels" -}}
{app.kubernetes.io/name: warren-test, app.kubernetes.io/instance: {{ .Release.Name }}}
{{- end }}

{{- define "warren.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "warren.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "warren.name" .)) }}
{{- end }}

{{- define "warren.clusterSecret" -}}
{{ .Values.cluster.existingSecret | default (printf "%s-cluster" (include "warren.name" .)) }}
{{- end }}

{{- define "warren.tlsSecret" -}}
{{- if .Values.tls.certManager.enabled }}{{ include "warren.name" . }}-tls{{ else }}{{ .Values.tls.existingSecret }}{{ end }}
{{- end }}

{{- /* The listeners of the enabled protocols, as a JSON array of name, port and variable.
After helm upgrade --reuse-values, the value protocols may be missing. */ -}}
{{- define "warren.listeners" -}}
{{- $values := get .Values "protocols" | default dict }}
{{- $found := list }}
{{- range list
  (dict "value" "stomp" "variable" "STOMP" "name" "stomp" "port" 61613 "tlsName" "stomps" "tlsPort" 61614)
  (dict "value" "mqtt" "variable" "MQTT" "name" "mqtt" "port" 1883 "tlsName" "mqtts" "tlsPort" 8883)
  (dict "value" "webStomp" "variable" "WEB_STOMP" "name" "web-stomp" "port" 15674 "tlsName" "web-stomp-tls" "tlsPort" 15673)
  (dict "value" "webMqtt" "variable" "WEB_MQTT" "name" "web-mqtt" "port" 15675 "tlsName" "web-mqtt-tls" "tlsPort" 15676)
  (dict "value" "stream" "variable" "STREAM" "name" "stream" "port" 5552 "tlsName" "streams" "tlsPort" 5551) }}
{{- if dig .value "enabled" false $values }}
{{- $found = append $found (dict "name" .name "port" .port "variable" (printf "WARREN_%s_LISTEN" .variable)) }}
{{- if include "warren.tlsSecret" $ }}
{{- $found = append $found (dict "name" .tlsName "port" .tlsPort "variable" (printf "WARREN_%s_TLS_LISTEN" .variable)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{- /* A Service for clients. Arguments: name, service (as in values.yaml), pod ("" selects all pods), root. */ -}}
{{- define "warren.service" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  labels: {{- include "warren.labels" .root | nindent 4 }}
  {{- with .service.annotations }}
  annotations: {{- toYaml . | replace "$(NODE)" $.name | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  {{- with .service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  sessionAffinity: None
  selector:
    {{- include "warren.selector" .root | nindent 4 }}
    {{- with .pod }}
    statefulset.kubernetes.io/pod-name: {{ . }}
    {{- end }}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp, appProtocol: amqp}
    - {name: management, port: 15672, targetPort: management, appProtocol: http}
    - {name: prometheus, port: 15692, targetPort: prometheus, appProtocol: http}
    {{- if include "warren.tlsSecret" .root }}
    - {name: amqps, port: 5671, targetPort: amqps, appProtocol: amqps}
    - {name: management-tls, port: 15671, targetPort: management-tls, appProtocol: https}
    {{- end }}
    {{- range include "warren.listeners" .root | fromJsonArray }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
{{- end }}

{{- /* The in-cluster DNS names of a Service. Arguments: name, root. */ -}}
{{- define "warren.dnsNames" -}}
- {{ .name }}
- {{ .name }}.{{ .root.Release.Namespace }}
- {{ .name }}.{{ .root.Release.Namespace }}.svc
- {{ .name }}.{{ .root.Release.Namespace }}.svc.cluster.local
{{- end }}

{{- /* A volume claim template. Arguments: name, of (a map with size and storageClass). */ -}}
{{- define "warren.claim" -}}
- metadata: {name: {{ .name }}}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .of.storageClass }}
    storageClassName: {{ . }}
    {{- end }}
    resources: {requests: {storage: {{ .of.size }}}}
{{- end }}

{{- /* Keeps a Secret's value across upgrades: returns the existing value, else the given one, else a random one. */ -}}
{{- define "warren.kept" -}}
{{- $there := lookup "v1" "Secret" .root.Release.Namespace .secret }}
{{- if and $there (hasKey ($there.data | default dict) .key) }}{{ index $there.data .key }}{{ else }}{{ .value | default (randAlphaNum 32) | b64enc }}{{ end }}
{{- end }}

{{- define "warren.security" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
runAsUser: {{ int64 .Values.user }}
runAsGroup: {{ int64 .Values.user }}
capabilities: {drop: [ALL]}
seccompProfile: {type: RuntimeDefault}
{{- end }}

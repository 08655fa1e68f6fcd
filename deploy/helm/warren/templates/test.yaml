# helm test waits for all nodes, then publishes and consumes a message through the Service. It can run right after installation.
{{- $root := . }}
{{- define "warren.command" }}
- name: {{ .name }}
  image: {{ include "warren.image" .root }}
  imagePullPolicy: {{ .root.Values.image.pullPolicy }}
  args: {{ prepend .args "ctl" | toJson }}
  env:
    - {name: WARREN_URL, value: "http://{{ include "warren.name" .root }}:15672"}
    - name: WARREN_USERNAME
      valueFrom: {secretKeyRef: {name: {{ include "warren.authSecret" .root }}, key: username}}
    - name: WARREN_PASSWORD
      valueFrom: {secretKeyRef: {name: {{ include "warren.authSecret" .root }}, key: password}}
    {{- with get . "variable" }}
    - {{ toJson . }}
    {{- end }}
  resources:
    requests: {cpu: 50m, memory: 64Mi, ephemeral-storage: 1Mi}
    limits: {memory: 64Mi, ephemeral-storage: 1Mi}
  securityContext: {{- include "warren.security" .root | nindent 4 }}
{{- end }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "warren.name" . }}-test
  labels: {{ include "warren.testLabels" . }} # not selected by any Service
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  initContainers: # run in sequence
    {{- range list
      (dict "name" "serves" "args" (list "await_startup"))
      (dict "name" "nodes" "args" (list "await_online_nodes" (toString .Values.replicas) "--timeout" "60"))
    }}
    {{- include "warren.command" (set . "root" $root) | nindent 4 }}
    {{- end }}
  containers:
    {{- /* With a certificate, plain AMQP may be disabled, so use TLS. The test does not verify the certificate.
    It has no client certificate. If the nodes require one, it uses plain AMQP, or else only checks for alarms. */}}
    {{- $config := .Values.config | default "" }}
    {{- $optional := regexMatch "(?m)^ *ssl_options.fail_if_no_peer_cert *= *false" $config }}
    {{- $mutual := and (regexMatch "(?m)^ *ssl_options.verify *= *verify_peer" $config) (not $optional) }}
    {{- $address := printf "%s://%s" (or $mutual (empty (include "warren.tlsSecret" .)) | ternary "amqp" "amqps") (include "warren.name" .) }}
    {{- if and $mutual (regexMatch "(?m)^ *listeners.tcp *= *none" $config) }}
    {{- include "warren.command" (dict "root" . "name" "alarms" "args" (list "check_alarms")) | nindent 4 }}
    {{- else }}
    {{- include "warren.command" (dict "root" . "name" "delivery" "args" (list "check_delivery" "--insecure" $address)) | nindent 4 }}
    {{- end }}

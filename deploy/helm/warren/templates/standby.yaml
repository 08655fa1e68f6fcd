{{- /* After helm upgrade --reuse-values, the value standby may be missing. */}}
{{- $standby := get .Values "standby" | default dict }}
{{- if get $standby "primaryUrls" }}
{{- $secret := required "standby.existingSecret must name a Secret with the keys username and password" $standby.existingSecret }}
{{- if not $standby.ownUrls }}{{ fail "standby.ownUrls must have the management URL at which the primary can reach this release" }}{{ end }}
{{- $args := list "follow" (join "," $standby.primaryUrls) "--if-unpaired" "--own-url" (join "," $standby.ownUrls) }}
{{- with $standby.maxLag }}{{ $args = concat $args (list "--max-lag" .) }}{{ end }}
{{- with $standby.caKey }}{{ $args = concat $args (list "--from-cacert" (printf "/etc/warren/standby/%s" .)) }}{{ end }}
{{- if $standby.allowPlaintext }}{{ $args = append $args "--allow-plaintext" }}{{ end }}
{{- $args = concat $args (list "--from-password-file" "/etc/warren/standby/password") }}
{{- $user := dict "name" "WARREN_FROM_USERNAME" "valueFrom" (dict "secretKeyRef" (dict "name" $secret "key" "username")) }}
# Makes a new release the standby. It never runs on an upgrade, and leaves paired volumes alone, so it cannot undo a promotion.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "warren.name" . }}-follow
  labels: {{- include "warren.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    metadata:
      labels: {{ include "warren.testLabels" . }} # admitted by the NetworkPolicy, and not selected by any Service
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        {{- include "warren.command" (dict "root" . "name" "serves" "args" (list "await_startup")) | nindent 8 }}
      containers:
        {{- include "warren.command" (dict "root" . "name" "follow" "args" $args "variable" $user) | nindent 8 }}
          volumeMounts: [{name: standby, mountPath: /etc/warren/standby, readOnly: true}]
      volumes: [{name: standby, secret: {secretName: {{ $secret | quote }}}}]
{{- end }}

{{- $name := include "warren.name" . }}
{{- $tls := include "warren.tlsSecret" . }}
{{- $listeners := include "warren.listeners" . | fromJsonArray }}
{{- $protocols := get .Values "protocols" | default dict }}
{{- $store := get .Values "objectStore" | default dict }}
{{- range $key, $value := $store }}
{{- if and $value (not (get $store "url")) }}
{{- fail (printf "objectStore.%s has no effect without objectStore.url; set that to s3://bucket/prefix" $key) }}
{{- end }}
{{- end }}
{{- $expect := min .Values.cluster.expect .Values.replicas }}
{{- if le (mul 2 $expect) (int .Values.replicas) }}
{{- fail (printf "cluster.expect is %v, but must be more than half of replicas (%v) so that two clusters cannot form; raise cluster.expect" .Values.cluster.expect .Values.replicas) }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if gt (int .spec.replicas) (int (add 1 $.Values.replicas)) }}
{{- fail (printf "cannot lower replicas from %v to %v, because queues could lose their majority; remove one node at a time, as described in docs/operate/deploying.md" .spec.replicas $.Values.replicas) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "warren.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel # nodes can start in any order
  minReadySeconds: 10
  updateStrategy: {type: RollingUpdate}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "warren.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ .Values.config | sha256sum }}
        {{- with .Values.podAnnotations }}{{- toYaml . | nindent 8 }}{{- end }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with get .Values "serviceAccountName" }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext: {fsGroup: {{ int64 .Values.user }}, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.hosts "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "warren.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "warren.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.spread.zones }}
          labelSelector:
            matchLabels: {{- include "warren.selector" . | nindent 14 }}
      containers:
        - name: warren
          image: {{ include "warren.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, /etc/warren/warren.conf]
          env:
            - name: WARREN_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Kubernetes 1.35 and later set this pod label. On older versions, all nodes are in the same zone.
            - name: WARREN_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: WARREN_EXPECT, value: {{ $expect | quote }}}
            - {name: WARREN_SEEDS, value: "{{ $name }}-headless:7946"}
            - {name: WARREN_SECRET_FILE, value: /etc/warren/cluster/secret}
            # This key exists only while the secret is being changed.
            - name: WARREN_SECONDARY_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "warren.clusterSecret" . }}, key: secondary-secret, optional: true}}
            # The probes use this plain HTTP port, even if metrics are also configured with TLS.
            - {name: WARREN_METRICS, value: ":15692"}
            {{- with .Values.cluster.forgetAfter }}
            - {name: WARREN_FORGET_AFTER, value: {{ . | quote }}}
            {{- end }}
            - name: WARREN_DEFAULT_USER
              valueFrom: {secretKeyRef: {name: {{ include "warren.authSecret" . }}, key: username}}
            - name: WARREN_DEFAULT_PASS
              valueFrom: {secretKeyRef: {name: {{ include "warren.authSecret" . }}, key: password}}
            {{- if $tls }}
            - {name: WARREN_TLS_LISTEN, value: ":5671"}
            - {name: WARREN_MANAGEMENT_TLS, value: ":15671"}
            - {name: WARREN_TLS_CERT, value: /etc/warren/tls/tls.crt}
            - {name: WARREN_TLS_KEY, value: /etc/warren/tls/tls.key}
            {{- end }}
            {{- range $listeners }}
            - {name: {{ .variable }}, value: ":{{ .port }}"}
            {{- end }}
            {{- if dig "stream" "enabled" false $protocols }}
            {{- with $protocols.stream.advertisedHost }}
            - {name: WARREN_STREAM_ADVERTISED_HOST, value: {{ replace "$(NODE)" "$(WARREN_NAME)" . | quote }}}
            {{- end }}
            {{- with $protocols.stream.advertisedPort }}
            - {name: WARREN_STREAM_ADVERTISED_PORT, value: {{ int . | quote }}}
            {{- end }}
            {{- with $protocols.stream.advertisedTlsPort }}
            - {name: WARREN_STREAM_ADVERTISED_TLS_PORT, value: {{ int . | quote }}}
            {{- end }}
            {{- end }}
            {{- if dig "webAmqp" "enabled" false $protocols }}
            - {name: WARREN_ENABLED_PLUGINS, value: rabbitmq_web_amqp}
            {{- end }}
            {{- with get $protocols "webSocketOrigins" }}
            - {name: WARREN_WEBSOCKET_ORIGINS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with get $store "url" }}
            - {name: WARREN_OBJECT_STORE, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "endpoint" }}
            - {name: WARREN_OBJECT_STORE_ENDPOINT, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "region" }}
            - {name: AWS_REGION, value: {{ . | quote }}}
            {{- end }}
            {{- if get $store "instanceCredentials" }}
            - {name: WARREN_OBJECT_STORE_INSTANCE_CREDENTIALS, value: "true"}
            {{- end }}
            {{- with get $store "addressing" }}
            - {name: WARREN_OBJECT_STORE_ADDRESSING, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "encryption" }}
            - {name: WARREN_OBJECT_STORE_ENCRYPTION, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "kmsKeyId" }}
            - {name: WARREN_OBJECT_STORE_KMS_KEY_ID, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "scrubRate" }}
            - {name: WARREN_OBJECT_STORE_SCRUB_RATE, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "scrubInterval" }}
            - {name: WARREN_OBJECT_STORE_SCRUB_INTERVAL, value: {{ . | quote }}}
            {{- end }}
            {{- with get $store "existingSecret" }}
            - name: AWS_ACCESS_KEY_ID
              valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: AWS_ACCESS_KEY_ID}}
            - name: AWS_SECRET_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: AWS_SECRET_ACCESS_KEY}}
            {{- end }}
            {{- with .Values.env }}{{- toYaml . | nindent 12 }}{{- end }}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: management, containerPort: 15672}
            - {name: prometheus, containerPort: 15692}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: peer, containerPort: 7947}
            {{- if $tls }}
            - {name: amqps, containerPort: 5671}
            - {name: management-tls, containerPort: 15671}
            {{- end }}
            {{- range $listeners }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
          # Allows time to read the data directory. It does not wait for other nodes, because a restart would not help with that.
          startupProbe:
            httpGet: {path: /healthz/live, port: prometheus}
            periodSeconds: 2
            failureThreshold: 300
          # Succeeds once the node's replicas have caught up. A rollout does not stop the next node before then.
          readinessProbe:
            httpGet: {path: /healthz/ready, port: prometheus}
            periodSeconds: 5
            timeoutSeconds: 5
          # Checks only this process. Losing the majority must not restart the pod.
          livenessProbe:
            httpGet: {path: /healthz/live, port: prometheus}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Waits, up to the timeout, until every queue would keep its majority without this node.
            # On the SIGTERM that follows, the node transfers its leaderships and closes its client connections.
            preStop:
              exec: {command: [warrenctl, await_online_quorum_plus_one, --timeout, {{ sub (max 61 (int .Values.terminationGracePeriodSeconds)) 60 | quote }}]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "warren.security" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/warren}
            {{- if .Values.persistence.log.size }}
            - {name: log, mountPath: /var/lib/warren/log}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/warren/warren.conf, subPath: warren.conf, readOnly: true}
            - {name: cluster, mountPath: /etc/warren/cluster, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/warren/tls, readOnly: true}
            {{- end }}
            {{- with .Values.volumeMounts }}{{- toYaml . | nindent 12 }}{{- end }}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
        - {name: config, configMap: {name: {{ $name }}-config}}
        - name: cluster
          secret: {secretName: {{ include "warren.clusterSecret" . }}, defaultMode: 0440}
        {{- if $tls }}
        - name: tls
          secret: {secretName: {{ $tls }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.volumes }}{{- toYaml . | nindent 8 }}{{- end }}
  volumeClaimTemplates:
    {{- include "warren.claim" (dict "name" "data" "of" .Values.persistence) | nindent 4 }}
    {{- if .Values.persistence.log.size }}
    {{- include "warren.claim" (dict "name" "log" "of" .Values.persistence.log) | nindent 4 }}
    {{- end }}

# The Service that clients connect to.
{{- $name := include "warren.name" . }}
{{ include "warren.service" (dict "root" . "name" $name "pod" "" "service" .Values.service) }}
{{- if .Values.service.perNode.enabled }}
{{- range $i := until (int .Values.replicas) }}
{{- $node := printf "%s-%d" $name $i }}
---
{{ include "warren.service" (dict "root" $ "name" $node "pod" $node "service" $.Values.service.perNode) }}
{{- end }}
{{- end }}
---
# Lists every node, including those that are not ready. Used for peer discovery and by Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels:
    {{- include "warren.labels" . | nindent 4 }}
    warren/endpoints: all
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports:
    - {name: prometheus, port: 15692, targetPort: prometheus, appProtocol: http}
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    - {name: peer, port: 7947, targetPort: peer}

# Values for a production cluster: helm install -f values-production.yaml
resources:
  requests: {cpu: "2", memory: 4Gi, ephemeral-storage: 64Mi}
  limits: {memory: 4Gi, ephemeral-storage: 1Gi}
persistence:
  size: 100Gi
spread:
  hosts: required
  zones: DoNotSchedule
config: |
  cluster_partition_handling = pause_minority
metrics:
  serviceMonitor: {enabled: true}
  rules: {enabled: true}
  dashboards: {enabled: true}

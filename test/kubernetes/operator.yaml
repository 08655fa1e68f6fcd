# Objects with the same requirements as those that RabbitMQ's cluster operator creates for a RabbitmqCluster named mq.
# Nothing here is specific to Warren, except the image. This file is a Go template for operator_test.go.
apiVersion: v1
kind: Secret
metadata: {name: mq}
stringData:
  cookie: 0123456789abcdefghijklmnopqrstuv
  user.conf: |
    default_user = operator
    default_pass = a-generated-password
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mq}
data:
  enabled_plugins: "[rabbitmq_peer_discovery_k8s,rabbitmq_prometheus,rabbitmq_management,rabbitmq_web_amqp]."
  defaults.conf: |
    auth_mechanisms.1 = PLAIN
    auth_mechanisms.2 = AMQPLAIN
    cluster_formation.k8s.address_type = hostname
    cluster_formation.k8s.host = kubernetes.default
    cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
    cluster_formation.target_cluster_size_hint = {{.Replicas}}
    cluster_name = mq
    cluster_partition_handling = pause_minority
    disk_free_limit.absolute = 2GB
    log.console = true
    queue_master_locator = min-masters
  additional.conf: |
    total_memory_available_override_value = 1717986919
    {{- if .TLSOnly}}
    listeners.tcp = none
    listeners.ssl.default = 5671
    management.ssl.port = 15671
    prometheus.ssl.port = 15691
    web_amqp.tls.port = 15677
    {{- range split "ssl_options management.ssl prometheus.ssl web_amqp.tls"}}
    {{.}}.certfile = /etc/rabbitmq-tls/tls.crt
    {{.}}.keyfile = /etc/rabbitmq-tls/tls.key
    {{- end}}
    {{- end}}
---
apiVersion: v1
kind: Service
metadata: {name: mq-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mq}
  ports: [{name: epmd, port: 4369}, {name: cluster-rpc, port: 25672}]
---
apiVersion: v1
kind: Service
metadata: {name: mq}
spec:
  selector: {app: mq}
  ports: [{name: amqp, port: 5672}, {name: amqps, port: 5671}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mq-server}
spec:
  replicas: {{.Replicas}}
  serviceName: mq-nodes
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: mq}}
  volumeClaimTemplates:
    - metadata: {name: persistence}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
  template:
    metadata: {labels: {app: mq}}
    spec:
      terminationGracePeriodSeconds: 604800
      securityContext: {runAsUser: 999, fsGroup: 0, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - {name: home, emptyDir: {}}
        - {name: operator, emptyDir: {}}
        - {name: config, configMap: {name: mq}}
        - {name: secret, secret: {secretName: mq}}
        - name: pod-info
          downwardAPI: {items: [{path: skipPreStopChecks, fieldRef: {fieldPath: "metadata.labels['skipPreStopChecks']"}}]}
        {{- if .TLSOnly}}
        - {name: tls, secret: {secretName: mq-tls, defaultMode: 400}}
        {{- end}}
      initContainers:
        - name: setup
          image: {{.Image}}
          command:
            - sh
            - -ec
            - |
              cd /var/lib/rabbitmq
              cp /tmp/secret/cookie .erlang.cookie
              cp /tmp/config/enabled_plugins /operator/
              { echo '[default]'; sed 's/^default_user/username/; s/^default_pass/password/' /tmp/secret/user.conf; } >.rabbitmqadmin.conf
              chmod 600 .erlang.cookie .rabbitmqadmin.conf
              sleep 1
          securityContext: &restricted
            {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, runAsNonRoot: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: home, mountPath: /var/lib/rabbitmq/}
            - {name: persistence, mountPath: /var/lib/rabbitmq/mnesia/}
            - {name: operator, mountPath: /operator}
            - {name: config, mountPath: /tmp/config/}
            - {name: secret, mountPath: /tmp/secret/}
      containers:
        - name: rabbitmq
          image: {{.Image}}
          env:
            - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MY_POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: K8S_SERVICE_NAME, value: mq-nodes}
            - {name: K8S_HOSTNAME_SUFFIX, value: .$(K8S_SERVICE_NAME).$(MY_POD_NAMESPACE)}
            - {name: RABBITMQ_NODENAME, value: rabbit@$(MY_POD_NAME).$(K8S_SERVICE_NAME).$(MY_POD_NAMESPACE)}
            - {name: RABBITMQ_USE_LONGNAME, value: "true"}
            - {name: RABBITMQ_ENABLED_PLUGINS_FILE, value: /operator/enabled_plugins}
          securityContext: *restricted
          volumeMounts:
            - {name: home, mountPath: /var/lib/rabbitmq/}
            - {name: persistence, mountPath: /var/lib/rabbitmq/mnesia/}
            - {name: operator, mountPath: /operator}
            - {name: pod-info, mountPath: /etc/pod-info/}
            - {name: config, mountPath: /etc/rabbitmq/conf.d/10-operatorDefaults.conf, subPath: defaults.conf}
            - {name: secret, mountPath: /etc/rabbitmq/conf.d/11-default_user.conf, subPath: user.conf}
            - {name: config, mountPath: /etc/rabbitmq/conf.d/90-userDefinedConfiguration.conf, subPath: additional.conf}
            {{- if .TLSOnly}}
            - {name: tls, mountPath: /etc/rabbitmq-tls/, readOnly: true}
            {{- end}}
          startupProbe:
            httpGet:
              path: /api/health/checks/reached-target-cluster-size
              port: {{if .TLSOnly}}15671{{else}}15672{{end}}
              scheme: {{if .TLSOnly}}HTTPS{{else}}HTTP{{end}}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 30
          readinessProbe:
            tcpSocket: {port: {{if .TLSOnly}}5671{{else}}5672{{end}}}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command:
                  - /bin/bash
                  - -c
                  - |
                    [ -z "$(cat /etc/pod-info/skipPreStopChecks)" ] || exit 0
                    # As in the operator's hook, the node is drained even if one of the two waits fails.
                    rabbitmq-upgrade await_online_quorum_plus_one -t 604800 && rabbitmq-upgrade await_online_synchronized_mirror -t 604800
                    rabbitmq-upgrade drain -t 604800

# Generated from deploy/helm/warren by "make manifests".
apiVersion: v1
kind: ConfigMap
metadata:
  name: warren-config
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
data:
  warren.conf: |
    loopback_users = none
    log.console.formatter = json
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
      app.kubernetes.io/instance: warren
---
# Only Warren nodes may reach the gossip and peer ports. Other pods may reach the client ports, management and metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: warren
      app.kubernetes.io/instance: warren
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: warren
              app.kubernetes.io/instance: warren
      ports:
        - {port: gossip}
        - {port: gossip-udp, protocol: UDP}
        - {port: peer}
    - ports:
        - {port: amqp}
    - ports:
        - {port: management}
    - ports:
        - {port: prometheus}
---
# The Service that clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
spec:
  type: ClusterIP
  sessionAffinity: None
  selector:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
  ports:
    - {name: amqp, port: 5672, targetPort: amqp, appProtocol: amqp}
    - {name: management, port: 15672, targetPort: management, appProtocol: http}
    - {name: prometheus, port: 15692, targetPort: prometheus, appProtocol: http}
---
# Lists every node, including those that are not ready. Used for peer discovery and by Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: warren-headless
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
    warren/endpoints: all
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
  ports:
    - {name: prometheus, port: 15692, targetPort: prometheus, appProtocol: http}
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
    - {name: peer, port: 7947, targetPort: peer}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.6.0"
    app.kubernetes.io/component: broker
    app.kubernetes.io/part-of: warren
    app.kubernetes.io/managed-by: kubectl
spec:
  replicas: 3
  serviceName: warren-headless
  podManagementPolicy: Parallel # nodes can start in any order
  minReadySeconds: 10
  updateStrategy: {type: RollingUpdate}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
      app.kubernetes.io/instance: warren
  template:
    metadata:
      labels:
        app.kubernetes.io/name: warren
        app.kubernetes.io/instance: warren
        app.kubernetes.io/version: "0.6.0"
        app.kubernetes.io/component: broker
        app.kubernetes.io/part-of: warren
        app.kubernetes.io/managed-by: kubectl
      annotations:
        checksum/config: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: warren
                    app.kubernetes.io/instance: warren
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: warren
              app.kubernetes.io/instance: warren
      containers:
        - name: warren
          image: build-it-first.invalid/warren:0.6.0
          imagePullPolicy: IfNotPresent
          args: [server, --config, /etc/warren/warren.conf]
          env:
            - name: WARREN_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Kubernetes 1.35 and later set this pod label. On older versions, all nodes are in the same zone.
            - name: WARREN_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: WARREN_EXPECT, value: "3"}
            - {name: WARREN_SEEDS, value: "warren-headless:7946"}
            - {name: WARREN_SECRET_FILE, value: /etc/warren/cluster/secret}
            # This key exists only while the secret is being changed.
            - name: WARREN_SECONDARY_SECRET
              valueFrom: {secretKeyRef: {name: warren-cluster, key: secondary-secret, optional: true}}
            # The probes use this plain HTTP port, even if metrics are also configured with TLS.
            - {name: WARREN_METRICS, value: ":15692"}
            - name: WARREN_DEFAULT_USER
              valueFrom: {secretKeyRef: {name: warren-auth, key: username}}
            - name: WARREN_DEFAULT_PASS
              valueFrom: {secretKeyRef: {name: warren-auth, key: password}}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: management, containerPort: 15672}
            - {name: prometheus, containerPort: 15692}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: peer, containerPort: 7947}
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
              exec: {command: [warrenctl, await_online_quorum_plus_one, --timeout, "60"]}
          resources:
            limits:
              ephemeral-storage: 1Gi
              memory: 1Gi
            requests:
              cpu: 500m
              ephemeral-storage: 64Mi
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            runAsUser: 999
            runAsGroup: 999
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: data, mountPath: /var/lib/warren}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/warren/warren.conf, subPath: warren.conf, readOnly: true}
            - {name: cluster, mountPath: /etc/warren/cluster, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
        - {name: config, configMap: {name: warren-config}}
        - name: cluster
          secret: {secretName: warren-cluster, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}

# Runs a migration and two relays. Set both `image` lines to the image that you built and pushed, and edit the
# config, or replace it with that of `consign init` and keep [dashboard]. Then create the secret and apply
# this file:
#
#   kubectl create secret generic consign \
#     --from-literal=database-url='postgres://consign:PASSWORD@db.example.com/shop?sslmode=verify-full' \
#     --from-literal=amqp-url='amqps://consign:PASSWORD@mq.example.com/%2f' \
#     --from-literal=dashboard-token="$(openssl rand -hex 32)" \
#     --from-literal=metrics-token="$(openssl rand -hex 32)"
#   kubectl apply --filename kubernetes.yaml
#
# The file needs Kubernetes 1.27 or newer. With the Prometheus operator, also apply kubernetes-podmonitor.yaml.

apiVersion: v1
kind: ConfigMap
metadata:
  name: consign
data:
  consign.toml: |
    [store]
    url = "${DATABASE_URL}"

    [[outbox]]
    retention_days = 7    # the relay deletes sent events after this time, which ends their replay

    [destination.bus]
    type = "rabbitmq"
    url = "${AMQP_URL}"
    exchange = { name = "shop-events", type = "topic" }
    # Two active consumers would reorder the events. RabbitMQ cannot change that setting once the queue exists.
    queue = [{ name = "shop-billing", bindings = ["#"], delivery_limit = -1, single_active_consumer = true }]

    [[route]]
    event_type = "*"
    destination = "bus"
    key = "{event_type}"

    # The probes need no token.
    [dashboard]
    listen = "0.0.0.0:9185"
    token = [
      { name = "operator", role = "operator", file = "/run/secrets/consign/dashboard-token" },
      { name = "prometheus", role = "viewer", file = "/run/secrets/consign/metrics-token" },
    ]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: consign-migrate
spec:
  # Kubernetes retries for about five minutes, and then deletes the pod with its log.
  backoffLimit: 6
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # The Service and the disruption budget must not select this pod.
      labels:
        app.kubernetes.io/name: consign-migrate
    spec:
      # Restarts only the container, so that a database proxy or a mesh in a sidecar has time to start.
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        # Both steps are safe to repeat. --online fails instead of blocking the producers' writes. The topology is
        # applied even if the migration of one outbox has failed.
        - name: migrate
          image: consign:0.3.0
          command: [sh, -c, "consign migrate --online; migrated=$?; consign topology apply && exit $migrated"]
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef: { name: consign, key: database-url }
            - name: AMQP_URL
              valueFrom:
                secretKeyRef: { name: consign, key: amqp-url }
            - name: CONSIGN_LOG_FORMAT
              value: json
          volumeMounts:
            - { name: config, mountPath: /etc/consign, readOnly: true }
            - { name: token, mountPath: /run/secrets/consign, readOnly: true }
            - { name: temporary, mountPath: /tmp }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      volumes:
        - name: config
          configMap: { name: consign }
        - name: token
          secret:
            secretName: consign
            defaultMode: 288 # 0440
            items:
              - { key: dashboard-token, path: dashboard-token }
              - { key: metrics-token, path: metrics-token }
        - name: temporary
          emptyDir: { sizeLimit: 1Gi }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: consign
  labels: &labels
    app.kubernetes.io/name: consign
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      # The variables of a service named consign, such as CONSIGN_PORT, are not settings.
      enableServiceLinks: false
      # Longer than [relay] drain_seconds.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      # Prefers one pod on each node. The old pods of a rollout do not count, and a single node still works.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
          matchLabelKeys: [pod-template-hash]

      containers:
        - name: consign
          image: consign:0.3.0
          args: [run]
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef: { name: consign, key: database-url }
            - name: AMQP_URL
              valueFrom:
                secretKeyRef: { name: consign, key: amqp-url }
            - name: CONSIGN_LOG_FORMAT
              value: json
          volumeMounts:
            - { name: config, mountPath: /etc/consign, readOnly: true }
            - { name: token, mountPath: /run/secrets/consign, readOnly: true }
            - { name: temporary, mountPath: /tmp }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: http, containerPort: 9185 }
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
          # Stops a rollout whose login the broker refuses. In a sidecar, it would also stop the traffic of the pod.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            timeoutSeconds: 5

      volumes:
        - name: config
          configMap: { name: consign }
        - name: token
          secret:
            secretName: consign
            defaultMode: 288 # 0440
            items:
              - { key: dashboard-token, path: dashboard-token }
              - { key: metrics-token, path: metrics-token }
        - name: temporary
          emptyDir: { sizeLimit: 1Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: consign
spec:
  # The dashboard and the metrics are needed most while consign is not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: consign
  ports:
    - { name: http, port: 9185, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: consign
spec:
  maxUnavailable: 1
  # No pod is ready while the database is down, which must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: consign

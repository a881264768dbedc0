# Makes Prometheus scrape the pods of kubernetes.yaml. This file is separate, because a cluster without the
# Prometheus operator rejects it. Add the labels that your Prometheus selects PodMonitors by, and apply the file
# in the pods' namespace:
#
#   kubectl apply --filename kubernetes-podmonitor.yaml

apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  # The label `job`, by which the alert rules group, is the namespace and this name.
  name: consign
  labels:
    app.kubernetes.io/name: consign
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: consign
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: 30s
      authorization:
        credentials: { name: consign, key: metrics-token }

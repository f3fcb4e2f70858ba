# The worker. For the web service, use `command: [service-web]`, and add a Service for port 8000
# and the `preStop` hook from docs/deployment.md.
apiVersion: apps/v1
kind: Deployment
metadata: { name: worker }
spec:
  replicas: 2
  selector: { matchLabels: { app: worker } }
  # Starts each new worker before an old worker stops.
  strategy: { rollingUpdate: { maxUnavailable: 0, maxSurge: 1 } }
  template:
    metadata:
      labels: { app: worker }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "9000" }
    spec:
      # At least `shutdown_timeout` (25 s) + 2 s. Kubernetes kills the process after this time.
      terminationGracePeriodSeconds: 30
      containers:
        - name: worker
          image: shop/service
          command: [service-worker]
          env:
            - name: AMQP_URL
              valueFrom: { secretKeyRef: { name: broker, key: url } }
          ports: [{ name: ops, containerPort: 9000 }]
          startupProbe: { httpGet: { path: /live, port: ops }, periodSeconds: 2, failureThreshold: 30 }
          # A broker outage doesn't fail this probe, because a restart wouldn't help.
          livenessProbe: { httpGet: { path: /live, port: ops }, periodSeconds: 10, failureThreshold: 3 }
          readinessProbe: { httpGet: { path: /ready, port: ops }, periodSeconds: 5 }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { memory: 256Mi }

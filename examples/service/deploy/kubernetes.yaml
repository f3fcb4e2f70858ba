# Run verify.yaml first. ../README.md lists the keys of the secrets `shop` and `dashboard`.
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
          envFrom: [{ secretRef: { name: shop } }]
          startupProbe: { httpGet: { path: /live, port: 9000 }, periodSeconds: 2, failureThreshold: 30 }
          # A broker outage doesn't fail this probe, because a restart wouldn't help.
          livenessProbe: { httpGet: { path: /live, port: 9000 } }
          readinessProbe: { httpGet: { path: /ready, port: 9000 }, periodSeconds: 5 }
          resources: { requests: { cpu: 100m, memory: 64Mi }, limits: { memory: 256Mi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata:
      labels: { app: web }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "9000" }
    spec:
      terminationGracePeriodSeconds: 35
      containers:
        - name: web
          image: shop/service
          command: [service-web]
          envFrom: [{ secretRef: { name: shop } }]
          startupProbe: { httpGet: { path: /live, port: 9000 }, periodSeconds: 2, failureThreshold: 30 }
          livenessProbe: { httpGet: { path: /live, port: 9000 } }
          # `/ready` would stop the requests during a broker outage, although the outbox keeps their jobs.
          readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 5 }
          # Requests keep arriving for a moment after the pod begins to stop.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          resources: { requests: { cpu: 100m, memory: 64Mi }, limits: { memory: 256Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: 8000 }] }
---
# The dashboard serves plain HTTP, so it listens on loopback: `kubectl port-forward deployment/dashboard 7839`.
apiVersion: apps/v1
kind: Deployment
metadata: { name: dashboard }
spec:
  selector: { matchLabels: { app: dashboard } }
  template:
    metadata: { labels: { app: dashboard } }
    spec:
      containers:
        - name: dashboard
          image: shop/service
          command: [service-ops, dashboard, --write]
          envFrom: [{ secretRef: { name: shop } }]
          env: [{ name: QUEUEY_DASHBOARD_TOKEN, valueFrom: { secretKeyRef: { name: dashboard, key: token } } }]
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: prune-dead-letters }
spec:
  schedule: "@daily"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: prune
              image: shop/service
              command: [sh, -ec, "for queue in orders imports; do service-ops dead prune shop.$queue --older-than 30d --yes; done"]
              envFrom: [{ secretRef: { name: shop } }]

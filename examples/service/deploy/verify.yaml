# Creates missing queues, and fails if the release differs from the broker or would strand jobs.
apiVersion: batch/v1
kind: Job
metadata: { name: verify }
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: verify
          image: shop/service
          command: [sh, -c, "service-ops topology declare --yes && service-ops topology verify --strict"]
          envFrom: [{ secretRef: { name: shop } }]

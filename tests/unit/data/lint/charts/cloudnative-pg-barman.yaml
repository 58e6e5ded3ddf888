# In the form of the backup plugin of CloudNativePG: strategy Recreate behind a Service.
---
apiVersion: v1
kind: Service
metadata: {name: barman-cloud}
spec:
  selector: {app.kubernetes.io/name: barman-cloud}
  ports:
  - {name: grpc, port: 9090, targetPort: 9090}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: barman-cloud}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: barman-cloud}
  template:
    metadata:
      labels: {app.kubernetes.io/name: barman-cloud}
    spec:
      containers:
      - name: plugin-barman-cloud
        image: cloudnative-pg/plugin-barman-cloud:v0.13.0
        ports:
        - {containerPort: 9090}
        livenessProbe:
          tcpSocket: {port: 8081}
          initialDelaySeconds: 10
          periodSeconds: 10
        readinessProbe:
          tcpSocket: {port: 8081}
          initialDelaySeconds: 10
          periodSeconds: 10
        resources: {}

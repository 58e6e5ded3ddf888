# In the form of Velero's chart: a server that must run alone, whose selector matches the pods of the node agent too.
---
apiVersion: v1
kind: Service
metadata: {name: velero}
spec:
  selector: {app.kubernetes.io/name: velero, name: velero}
  ports:
  - {name: http-monitoring, port: 8085, targetPort: http-monitoring}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: velero}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: velero}
  template:
    metadata:
      labels: {app.kubernetes.io/name: velero, name: velero}
    spec:
      terminationGracePeriodSeconds: 3600
      containers:
      - name: velero
        image: velero/velero:v1.18.1
        ports:
        - {name: http-monitoring, containerPort: 8085}
        livenessProbe:
          httpGet: {path: /metrics, port: http-monitoring}
          initialDelaySeconds: 10
          periodSeconds: 30
          failureThreshold: 5
        readinessProbe:
          httpGet: {path: /metrics, port: http-monitoring}
          initialDelaySeconds: 10
          periodSeconds: 30
          failureThreshold: 5
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: node-agent}
spec:
  selector:
    matchLabels: {name: node-agent}
  template:
    metadata:
      labels: {app.kubernetes.io/name: velero, name: node-agent}
    spec:
      terminationGracePeriodSeconds: 3600
      containers:
      - name: velero
        image: velero/velero:v1.18.1
        ports:
        - {name: http-monitoring, containerPort: 8085}

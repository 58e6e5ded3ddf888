# In the form of the proxy in Kong's chart: its preStop waits by a flag.
---
apiVersion: v1
kind: Service
metadata: {name: kong-proxy}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: kong}
  ports:
  - {name: kong-proxy, port: 80, targetPort: 8000}
  - {name: kong-proxy-tls, port: 443, targetPort: 8443}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kong}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kong}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kong}
    spec:
      terminationGracePeriodSeconds: 30
      containers:
      - name: kong
        image: kong:3.9
        ports:
        - {name: proxy, containerPort: 8000}
        - {name: proxy-tls, containerPort: 8443}
        - {name: status, containerPort: 8100}
        livenessProbe:
          httpGet: {path: /status, port: status}
          initialDelaySeconds: 5
        readinessProbe:
          httpGet: {path: /status/ready, port: status}
          initialDelaySeconds: 5
        lifecycle:
          preStop:
            exec:
              command: [kong, quit, --wait=15]
        resources: {}

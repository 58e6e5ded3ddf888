# In the form of two services of Online Boutique: no replicas, ports without names, hasty gRPC and TCP probes.
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: email}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: email}
  template:
    metadata:
      labels: {app.kubernetes.io/name: email}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: emailservice
        image: emailservice:v0.10.6
        ports:
        - {containerPort: 8080}
        livenessProbe:
          grpc: {port: 8080}
          periodSeconds: 5
        readinessProbe:
          grpc: {port: 8080}
          periodSeconds: 5
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          limits: {memory: 128Mi}
---
apiVersion: v1
kind: Service
metadata: {name: email}
spec:
  selector: {app.kubernetes.io/name: email}
  ports:
  - {name: grpc, port: 5000, targetPort: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis-cart}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: redis-cart}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redis-cart}
    spec:
      containers:
      - name: redis
        image: redis:alpine
        ports:
        - {containerPort: 6379}
        livenessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 5
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 5
        resources:
          requests: {cpu: 100m, memory: 200Mi}
          limits: {memory: 256Mi}
---
apiVersion: v1
kind: Service
metadata: {name: redis-cart}
spec:
  selector: {app.kubernetes.io/name: redis-cart}
  ports:
  - {name: tcp-redis, port: 6379, targetPort: 6379}

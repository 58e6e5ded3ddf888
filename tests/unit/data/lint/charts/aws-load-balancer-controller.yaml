# In the form of the chart of the AWS Load Balancer Controller, and an Ingress whose backend is one of its actions.
---
apiVersion: v1
kind: Service
metadata: {name: webhook}
spec:
  selector: {app.kubernetes.io/name: aws-load-balancer-controller}
  ports:
  - {name: webhook-server, port: 443, targetPort: webhook-server}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: aws-load-balancer-controller}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: aws-load-balancer-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: aws-load-balancer-controller}
    spec:
      terminationGracePeriodSeconds: 10
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                - key: app.kubernetes.io/name
                  operator: In
                  values: [aws-load-balancer-controller]
      containers:
      - name: aws-load-balancer-controller
        image: eks/aws-load-balancer-controller:v3.5.0
        ports:
        - {name: webhook-server, containerPort: 9443}
        - {name: metrics-server, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: 61779}
          initialDelaySeconds: 30
          failureThreshold: 2
        readinessProbe:
          httpGet: {path: /readyz, port: 61779}
          initialDelaySeconds: 10
          failureThreshold: 2
        resources: {}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: maintenance
  annotations: {alb.ingress.kubernetes.io/actions.closed: '{"type":"fixed-response","fixedResponseConfig":{"statusCode":"503"}}'}
spec:
  ingressClassName: alb
  defaultBackend:
    service:
      name: closed
      port: {name: use-annotation}

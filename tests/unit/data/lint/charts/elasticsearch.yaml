# In the form of Elastic's chart: required anti-affinity, Services without target ports, no liveness probe.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: elasticsearch}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: elasticsearch}
---
apiVersion: v1
kind: Service
metadata: {name: elasticsearch}
spec:
  selector: {app.kubernetes.io/name: elasticsearch}
  ports:
  - {name: http, port: 9200}
  - {name: transport, port: 9300}
---
apiVersion: v1
kind: Service
metadata: {name: elasticsearch-headless}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: elasticsearch}
  ports:
  - {name: http, port: 9200}
  - {name: transport, port: 9300}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: elasticsearch}
spec:
  replicas: 3
  serviceName: elasticsearch-headless
  selector:
    matchLabels: {app.kubernetes.io/name: elasticsearch}
  template:
    metadata:
      labels: {app.kubernetes.io/name: elasticsearch}
    spec:
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values: [elasticsearch]
      containers:
      - name: elasticsearch
        image: elasticsearch/elasticsearch:8.5.1
        ports:
        - {name: http, containerPort: 9200}
        - {name: transport, containerPort: 9300}
        readinessProbe:
          exec:
            command: [bash, -c, 'curl --fail 127.0.0.1:9200']
          initialDelaySeconds: 10
        resources:
          requests: {cpu: 100m, memory: 2Gi}
          limits: {memory: 2Gi}

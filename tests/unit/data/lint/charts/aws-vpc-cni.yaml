# In the form of the network plugin of EKS: on each node's network, with equal probes and no requests to serve.
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: aws-node}
spec:
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  selector:
    matchLabels: {app.kubernetes.io/name: aws-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: aws-node}
    spec:
      hostNetwork: true
      tolerations:
      - {operator: Exists}
      containers:
      - name: amazon-k8s-cni
        image: amazon-k8s-cni:v1.22.4
        ports:
        - {name: metrics, containerPort: 61678}
        livenessProbe:
          exec:
            command: [/app/grpc-health-probe, '-addr=:50051']
          initialDelaySeconds: 60
        readinessProbe:
          exec:
            command: [/app/grpc-health-probe, '-addr=:50051']
          initialDelaySeconds: 1
        resources:
          requests: {cpu: 25m}
      - name: aws-network-policy-agent
        image: aws-network-policy-agent:v1.4.0
        ports:
        - {name: agentmetrics, containerPort: 8162}
        resources:
          requests: {cpu: 25m}

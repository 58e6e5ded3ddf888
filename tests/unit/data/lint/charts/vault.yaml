# In the form of Vault's chart with Raft: updates on deletion, and a Service for a label that the leader gives itself.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: discovery}
rules:
- apiGroups: ['']
  resources: [pods]
  verbs: [get, update, patch]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: vault}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: vault}
---
apiVersion: v1
kind: Service
metadata: {name: vault-active}
spec:
  selector: {app.kubernetes.io/name: vault, vault-active: 'true'}
  ports:
  - {name: http, port: 8200, targetPort: 8200}
  - {name: https-internal, port: 8201, targetPort: 8201}
---
apiVersion: v1
kind: Service
metadata: {name: vault-internal}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: vault}
  ports:
  - {name: http, port: 8200, targetPort: 8200}
  - {name: https-internal, port: 8201, targetPort: 8201}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: vault}
spec:
  replicas: 3
  serviceName: vault-internal
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: vault}
  template:
    metadata:
      labels: {app.kubernetes.io/name: vault}
    spec:
      terminationGracePeriodSeconds: 10
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values: [vault]
      containers:
      - name: vault
        image: hashicorp/vault:2.0.4
        ports:
        - {name: http, containerPort: 8200}
        - {name: https-internal, containerPort: 8201}
        readinessProbe:
          exec:
            command: [/bin/sh, -ec, vault status]
          initialDelaySeconds: 5
          periodSeconds: 5
          failureThreshold: 2
        lifecycle:
          preStop:
            exec:
              command: [/bin/sh, -c, sleep 5 && kill $(pidof vault)]

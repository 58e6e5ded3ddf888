# What each tenant gets: a namespace, an administrator, and a policy that admits only its own pods.
apiVersion: v1
kind: Namespace
metadata:
  name: "${tenant}"
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: admin, namespace: "${tenant}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
subjects: [{kind: User, name: "${tenant}-admin"}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: same-namespace, namespace: "${tenant}"}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {}}]}]

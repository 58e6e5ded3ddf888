# The three admission rules of good tenants. Kyverno derives the rules for workloads from those for pods.
apiVersion: kyverno.io/v1
kind: ClusterPolicy
metadata: {name: tenants}
spec:
  background: false
  webhookConfiguration: {failurePolicy: Fail}
  rules:
  - name: labels
    match: &pods
      any:
      - resources:
          kinds: [Pod]
          operations: [CREATE, UPDATE]
          namespaceSelector: {matchExpressions: [{key: k8sha.dev/tenant, operator: Exists}]}
    validate:
      failureAction: Enforce
      message: A required label is missing.
      pattern: {metadata: {labels: {tenant: "?*", environment: "?*", cost-center: "?*"}}}
  - name: sources
    match: *pods
    validate:
      failureAction: Enforce
      message: This source is not allowed.
      pattern:
        spec:
          containers: &allowed [{image: "registry.k8s.io/* | registry.example.com/*"}]
          =(initContainers): *allowed
  - name: rights
    match: *pods
    validate:
      failureAction: Enforce
      message: The container asks for too much.
      pattern:
        spec:
          containers: &ordinary [{=(securityContext): {=(privileged): "false"}}]
          =(initContainers): *ordinary

# The three admission rules of good tenants. The ExpansionTemplate applies them to the pod templates of workloads.
apiVersion: templates.gatekeeper.sh/v1
kind: ConstraintTemplate
metadata: {name: tenantpods}
spec:
  crd: {spec: {names: {kind: TenantPods}}}
  targets:
  - target: admission.k8s.gatekeeper.sh
    rego: |
      package tenantpods

      pod := input.review.object
      containers[c] { c := pod.spec[["containers", "initContainers"][_]][_] }

      violation[{"msg": sprintf("the label %v is missing", [key])}] {
        key := ["tenant", "environment", "cost-center"][_]
        not pod.metadata.labels[key]
      }

      violation[{"msg": sprintf("the image %v is not allowed", [c.image])}] {
        containers[c]
        not strings.any_prefix_match(c.image, ["registry.k8s.io/", "registry.example.com/"])
      }

      violation[{"msg": sprintf("%v is privileged", [c.name])}] {
        containers[c]
        c.securityContext.privileged
      }
---
apiVersion: expansion.gatekeeper.sh/v1beta1
kind: ExpansionTemplate
metadata: {name: workloads}
spec:
  applyTo: [{groups: [apps], versions: [v1], kinds: [Deployment, StatefulSet, DaemonSet]}]
  templateSource: spec.template
  generatedGVK: {group: "", version: v1, kind: Pod}
---
apiVersion: constraints.gatekeeper.sh/v1beta1
kind: TenantPods
metadata: {name: tenants}
spec:
  enforcementAction: deny
  match:
    kinds: [{apiGroups: [""], kinds: [Pod]}]
    namespaceSelector: {matchExpressions: [{key: k8sha.dev/tenant, operator: Exists}]}

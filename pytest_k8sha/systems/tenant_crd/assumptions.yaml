system: Tenant CRD
source: https://kubernetes.io/docs/concepts/security/multi-tenancy/
versions: []
groups: [multitenancy.example.com]
page: tenancy-models.md
read: the spec and the status of each Tenant, in either of the two supported schemas
levels: [manifests, state]
notes:
- >-
  The model `tenant-crd` creates a `multitenancy.example.com/v1` Tenant. From the bundled schema, it reads
  `spec.namespaces`; `quota`, which limits all namespaces together; `networking.isolation` and
  `networking.allowedNamespaces`, which say who may reach the pods; the level `security.podSecurity`; and `users` by
  role. From the status, it reads `phase`, `conditions`, `usage` and `observedGeneration`.
- >-
  The model recognizes a second schema of the same kind by its fields. `pytest_k8sha/systems/tenant_crd/fixtures/` has
  its CRD and a template. That schema does not list namespaces, so `tenant.yaml` must name those that your controller
  creates.
- >-
  In the second schema, `resourceQuota` and `status.resourceUsage` apply to all namespaces together.
  `networking.isolation` is off by default. A namespace in `allowedNamespaces` may be a client or a server, and
  `externalAccess` allows egress to addresses outside the cluster. `security.podSecurityStandard` and
  `allowedRegistries` become `expects`, unless `tenant.yaml` has its own. Each entry of `users` has a `role`, and its
  `email` is the user name.
assumed:
  active:
    is: [Ready, Active]
    says: the phase of a complete tenant, in the bundled schema and in the second one
  amounts:
    is: [cpu, memory, storage, pods]
    says: the keys of `resourceQuota` and `resourceUsage` in the second schema; the first three stand for requests
not_judged:
- the schemas have no published controller; the experiments ran against this project's example controller
- '`displayName`, `contact`, `costCenter` and `environment`'

system: Tenant CRD
source: https://kubernetes.io/docs/concepts/security/multi-tenancy/
versions: []
groups: [multitenancy.example.com]
page: tenancy-models.md
read: the spec and the status of each Tenant, in either of the two supported schemas
levels: [manifests, state]
assumed:
  active:
    is: [Ready, Active]
    says: the phase of a complete tenant, in the bundled schema and in the second one
  amounts:
    is: [cpu, memory, storage, pods]
    says: the keys of `resourceQuota` and `resourceUsage` in the second schema; the first three stand for requests
not_judged:
- the schemas have no published controller; the trials ran against this project's example controller
- '`displayName`, `contact`, `costCenter` and `environment`'

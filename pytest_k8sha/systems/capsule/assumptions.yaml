system: Capsule
source: https://github.com/projectcapsule/capsule
versions: [v0.7.0, v0.14.0]
groups: [capsule.clastix.io, projectcapsule.dev]
page: tenancy-models.md
read: each Tenant, GlobalTenantResource and CapsuleConfiguration; the labels and owners of namespaces; the registration of its namespace webhook
levels: [manifests, state, behaviour]
ran: v0.14.0, with simulated nodes
notes:
- >-
  In the tenancy model, the persona `admin` must own the Tenant, and be in a group from `spec.users` of the
  CapsuleConfiguration. The default template needs Capsule 0.14, and the group `projectcapsule.dev`. For capsule-proxy,
  give each persona a kubeconfig.
- >-
  For existing tenants, give each owner its group from `spec.users` in the mapping. Without it, the persona lacks a
  permission that the real user has.
assumed:
  tenant:
    is: capsule.clastix.io
    at: api/v1beta2/groupversion_info.go
    says: the group of its Tenant
  content:
    is: GlobalTenantResource
    at: api/v1beta2/tenantresource_global.go
    says: the kind that copies objects into the namespaces of tenants
  label:
    is: capsule.clastix.io/tenant
    at: api/v1beta2/tenant_labels.go
    says: the label of a namespace with the name of its tenant
  generated:
    is: [projectcapsule.dev/managed-by, projectcapsule.dev/created-by]
    at: pkg/api/meta/labels.go
    since: v0.14.0
    says: the labels of the objects that Capsule generates, and that its webhooks protect
  provisioner:
    is: capsule-namespace-provisioner
    at: pkg/runtime/configuration/client.go
    since: v0.14.0
    says: the ClusterRole and binding that let each user of Capsule create and patch any namespace
  namespace_webhook:
    is: /namespaces/validating
    at: internal/webhook/route/namespaces.go
    since: v0.14.0
    says: the path of the webhook that confines that permission to the user's own tenant
  quota_denial:
    is: resource exceeds GlobalResourceQuota
    at: internal/webhook/globalresourcequota/calculation.go
    since: v0.14.0
    says: how its webhook refuses what exceeds the quota of a Tenant's rule
not_judged:
- Tenants of v1beta1, TenantOwners, TenantResources, ResourcePools and custom quotas
- the usage of a quota in all namespaces together; TEN-QUO-005 reads that of each namespace
- the list of namespaces that capsule-proxy shows
- the namespace webhook of releases that serve it under another path; TEN-ACC-002 then reports the permission to patch namespaces

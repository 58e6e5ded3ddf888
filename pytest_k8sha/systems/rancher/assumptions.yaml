system: Rancher
source: https://github.com/rancher/rancher
versions: [HEAD]
groups: [cattle.io]
page: tenancy-models.md
read: the quotas of each Project; the annotations and ResourceQuotas of its namespaces
levels: [manifests, state]
notes:
- >-
  The tenancy model gives each namespace the annotation `field.cattle.io/creatorId`, because Rancher deletes only such
  namespaces with their project.
assumed:
  project:
    is: field.cattle.io/projectId
    at: pkg/api/norman/customization/project/project_store.go
    says: the annotation of a namespace with its cluster and project
  system:
    is: management.cattle.io/system-namespace
    at: pkg/api/norman/store/namespace/store.go
    says: the annotation of Rancher's own namespaces
  quota_label:
    is: resourcequota.management.cattle.io/default-resource-quota
    at: pkg/controllers/managementuser/resourcequota/resource_quota_sync.go
    says: the label of the ResourceQuota and the LimitRange that a namespace gets from its project
  quota_condition:
    is: ResourceQuotaValidated
    at: pkg/controllers/managementuser/resourcequota/resource_quota_sync.go
    says: is False in the annotation `cattle.io/status` of a namespace whose quota does not fit into the project's
  creator:
    is: field.cattle.io/creatorId
    at: pkg/controllers/managementuser/rbac/project_handler.go
    says: only a namespace with this annotation is deleted with its project; any other just leaves it
not_judged:
- the tenancy model was not run, since 11 of Rancher's dependencies were not available as Go modules; it creates projects only on the cluster `local`
- the quotas of the projects of a downstream cluster, which does not hold them; role templates

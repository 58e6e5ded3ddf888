system: Multi-Cluster Services API
source: https://github.com/kubernetes-sigs/mcs-api
versions: [v0.1.0, v0.5.0]
groups: [multicluster.x-k8s.io]
page: multi-cluster.md
read: ServiceExports and ServiceImports of each cluster
levels: [state]
ran: Submariner v0.18.1, for the read-only checks
assumed:
  valid:
    is: Valid
    text: '= "Valid"'
    at: pkg/apis/v1alpha1/serviceexport.go
    says: the condition of an export that a controller has accepted
  conflict:
    is: Conflict
    text: '= "Conflict"'
    at: pkg/apis/v1alpha1/serviceexport.go
    says: the condition of an export that differs from another cluster's
  clusters:
    is: status.clusters
    text: json:"clusters
    at: pkg/apis/v1alpha1/serviceimport.go
    says: the field of an import that names the clusters that export it
not_judged:
- the name of a cluster in its set, where neither a ClusterProperty nor `ids` of the federation plan gives it

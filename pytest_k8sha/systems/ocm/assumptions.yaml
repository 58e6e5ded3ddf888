system: Open Cluster Management
source: https://github.com/open-cluster-management-io/api
versions: [v1.3.0]
groups: [open-cluster-management.io]
page: multi-cluster.md
read: each ManagedCluster, Placement, ManagedClusterSetBinding, ManifestWork and ManifestWorkReplicaSet
levels: [manifests, state]
assumed:
  lost:
    is: [cluster.open-cluster-management.io/unreachable, cluster.open-cluster-management.io/unavailable]
    at: cluster/v1/types.go
    says: the taints that remove a lost cluster from the decisions of a Placement
  available:
    is: ManagedClusterConditionAvailable
    at: cluster/v1/types.go
    says: the condition of a cluster that renews its lease and has a healthy API server
  satisfied:
    is: PlacementSatisfied
    at: cluster/v1beta1/types_placement.go
    says: the condition of a Placement that has all the clusters that it asks for
not_judged:
- the objects inside a work, add-ons, and rollout strategies
- its behaviour; the trials have an engine for it, but were not run against the real program

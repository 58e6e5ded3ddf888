system: Open Cluster Management
source: https://github.com/open-cluster-management-io/api
versions: [v1.3.0]
groups: [open-cluster-management.io]
page: multi-cluster.md
read: each ManagedCluster, Placement, ManagedClusterSetBinding, ManifestWork and ManifestWorkReplicaSet
levels: [manifests, state, behaviour]
ran: v1.3.1, with simulated nodes
notes:
- >-
  The work agent does not watch for drift. It applies each ManifestWork again every four to six minutes, and no setting
  changes that. FLT-FED-005 therefore takes 8 to 12 minutes.
- >-
  A ManifestWork keeps its last status when the work agent stops. Only the experiments show that the agent runs.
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
  work_conditions:
    is: [Applied, Available, Degraded, Complete]
    at: work/v1/types.go
    says: Available means that the objects exist; only `conditionRules` set Degraded and Complete
  work_set_label:
    is: work.open-cluster-management.io/manifestworkreplicaset
    at: work/v1alpha1/types_manifestworkreplicaset.go
    says: the label of a work that has the namespace and name of its ManifestWorkReplicaSet, joined by a dot
not_judged:
- add-ons, and the health of the objects inside a work that has no `conditionRules`
- the `resource` of a `resourceIdentifier`, and the size of a work
- failover by a Placement; the experiments write a ManifestWork for each member
- the operator, and the drivers other than `csr` and `kube`, which were not run

system: KubeFed
source: https://github.com/kubernetes-retired/kubefed
versions: [v0.10.0]
groups: [kubefed.io]
page: multi-cluster.md
read: the template, placement, overrides and status of federated objects; each ReplicaSchedulingPreference and KubeFedCluster
levels: [manifests, state, behaviour]
ran: v0.10.0, with simulated nodes
lint:
  LNT-021: >-
    an override with a path that does not exist, for a cluster that is not placed, or that the replica scheduler
    overwrites
  LNT-022: weights that are missing or ignored, and limits that do not add up to the total
assumed:
  reserved_paths:
    is: [/metadata/namespace, /metadata/name, /metadata/generateName, /kind]
    at: pkg/controller/util/overrides.go
    says: an override of one of these makes all overrides of the object invalid
  annotations:
    is: AnnotationsNotSupported
    at: pkg/controller/sync/resource.go
    says: the event for a template with annotations, which KubeFed drops
  intersection:
    is: IntersectWithClusterSelector
    at: pkg/schedulingtypes/replicascheduler.go
    says: uses only the selectors of the object and its namespace, and schedules nothing if they select no cluster
  probe_time:
    is: LastProbeTime
    at: pkg/controller/kubefedcluster/clusterclient.go
    says: each health check of a member updates it
  weight:
    is: weightSum
    at: pkg/controller/util/planner/planner.go
    says: replicas above minReplicas are divided by weight, and the default weight is 0
not_judged:
- on a cluster, FederatedSecrets, which contain their values, and federated kinds that an administrator has enabled
- the replicas of a preference that has an entry for `*`

ManifestWorkReplicaSet.work.open-cluster-management.io:
  references:
  - at: spec.placementRefs[].name
    to: Placement.cluster.open-cluster-management.io
    together: true
    effect: no cluster gets the work

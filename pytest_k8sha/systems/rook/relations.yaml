CephCluster.ceph.rook.io:
  quorums:
  - {at: "spec.mon[!externalMonIDs].count", effect: Ceph stops without a majority of its monitors}
CephObjectStoreUser.ceph.rook.io:
  references:
  - {at: spec.store, to: CephObjectStore.ceph.rook.io, any_namespace: true, effect: the user is not created}
CephFilesystemSubVolumeGroup.ceph.rook.io:
  references:
  - {at: spec.filesystemName, to: CephFilesystem.ceph.rook.io, together: true, effect: the group is not created}
CephBlockPoolRadosNamespace.ceph.rook.io:
  references:
  - {at: spec.blockPoolName, to: CephBlockPool.ceph.rook.io, together: true, effect: the namespace is not created}
StorageClass.storage.k8s.io:
  references:
  - at: parameters[clusterID][!fsName].pool
    to: CephBlockPool.ceph.rook.io
    alias: spec.name
    together: true
    effect: &pending its claims stay pending
    rule: LNT-019
    code: unknown-pool
  - {at: parameters.fsName, to: CephFilesystem.ceph.rook.io, together: true, effect: *pending}
  - {at: parameters.objectStoreName, to: CephObjectStore.ceph.rook.io, together: true, effect: *pending}

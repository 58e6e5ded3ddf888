VolumeSnapshot.snapshot.storage.k8s.io:
  references:
  - {at: spec.source.persistentVolumeClaimName, to: PersistentVolumeClaim, effect: no snapshot is taken}
  - at: spec.volumeSnapshotClassName
    to: VolumeSnapshotClass.snapshot.storage.k8s.io
    confused_with: StorageClass.storage.k8s.io
    effect: no snapshot is taken
PersistentVolumeClaim:
  references:
  - at: spec.dataSource.name
    to: VolumeSnapshot.snapshot.storage.k8s.io PersistentVolumeClaim
    effect: the claim stays pending

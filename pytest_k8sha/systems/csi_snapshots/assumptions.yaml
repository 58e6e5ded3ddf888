system: CSI volume snapshots
source: https://github.com/kubernetes-csi/external-snapshotter
versions: [v6.0.0, v8.6.0]
groups: [snapshot.storage.k8s.io]
page: storage.md
read: VolumeSnapshots, their contents and classes
levels: [state, behaviour]
ran: v8.7.1, with a test CSI driver
assumed:
  default_class:
    is: snapshot.storage.kubernetes.io/is-default-class
    at: pkg/utils/util.go
    says: the annotation of the class that a snapshot without one gets
  size:
    is: status.restoreSize
    text: json:"restoreSize
    at: client/apis/volumesnapshot/v1/types.go
    says: the size of the smallest claim that a snapshot can be restored into
  snapshot_references:
    is: [persistentVolumeClaimName, volumeSnapshotClassName]
    at: https://github.com/kubernetes-csi/external-snapshotter/blob/afb2f0d85e00e40cda621549d56fda11ccd3558b/client/apis/volumesnapshot/v1/types.go
    says: name the claim and the class of a snapshot
not_judged:
- VolumeGroupSnapshots
- the CSI drivers of real storage systems were not run; the optional test of RST-VOL-003 uses the snapshot controller and a test driver that stores snapshots in folders

system: Velero
source: https://github.com/vmware-tanzu/velero
versions: [v1.15.0, v1.18.1]
groups: [velero.io]
page: backups.md
read: backups in the object store, Schedules, storage and snapshot locations, resource policies, the flags of the server, and the node agent
levels: [manifests, state, behaviour]
ran: "1.18.3"
notes:
- >-
  Velero skips `hostPath` volumes. On kind, create a claim with the annotation `volumeType: local`, or give the
  StorageClass the annotation `defaultVolumeType: local`.
- >-
  `cluster.restore` does not wait for Velero's periodic sync: it creates the Backup object in the other cluster itself.
  After a test, Velero leaves the encrypted files of volumes in `kopia/NAMESPACE/` of the bucket. Expire
  `kopia/k8sha-test-` with a lifecycle rule.
assumed:
  restore_helper:
    is: restore-wait
    at: https://github.com/vmware-tanzu/velero/blob/d30d389b5/pkg/restore/actions/pod_volume_restore_action.go
    says: has no security context by default before 1.15.1; since 1.16, its image is that of the Deployment `velero`
  restore_mover:
    is: generic-restore-exposer
    at: https://github.com/vmware-tanzu/velero/blob/d30d389b5/pkg/exposer/generic_restore.go
    says: the `velero.io/exposer-pod-group` of the pod that downloads data, which runs as root
  volumes:
    is: [result, ReadyToUse, backupMethod]
    text: [json:"result, ReadyToUse, json:"backupMethod]
    at: internal/volume/volumes_information.go
    says: how and whether the data of each volume were saved; 1.13 and 1.14 do not say whether
  snapshot_label:
    is: velero.io/volume-snapshot-name
    at: pkg/apis/velero/v1/labels_annotations.go
    says: what Velero notes on a claim that it saved by a CSI snapshot
  claim_source:
    is: [dataSource, dataSourceRef, selector]
    text: [DataSource = nil, DataSourceRef = nil, Selector = nil]
    at: pkg/backup/actions/backup_pv_action.go
    says: the archive has a bound claim without its source and, if it has a storage class, without its selector
  not_restored:
    is: [backups.velero.io, restores.velero.io, backuprepositories.velero.io]
    at: pkg/controller/restore_controller.go
    says: the kinds of its own that no restore brings
  left_out:
    is: velero.io/exclude-from-backup
    at: pkg/apis/velero/v1/labels_annotations.go
    says: the label of objects that no backup has
  controllers:
    is: List of controllers to disable on startup. Valid values are
    at: pkg/cmd/server/config/config.go
    says: begins the list in the help of `velero server`; the server ends on a name that is not in it
  restore_from_schedule:
    is: scheduleName
    at: https://github.com/vmware-tanzu/velero/blob/d30d389b56068eebd675d9953492183cb7b58a78/pkg/controller/restore_controller.go
    says: selects backups by their label, so the Schedule need not exist
  schedule_label:
    is: velero.io/schedule-name
    at: pkg/apis/velero/v1/labels_annotations.go
    says: names the Schedule of a Backup, which by default has no owner
  namespace_patterns:
    is: includedNamespaces
    text: ShouldExpandWildcards
    at: pkg/util/wildcard/expand.go
    since: v1.18.0
    says: may have glob patterns; earlier versions list each entry but `*` as a name (getNamespacesToList)
  file_backup:
    is: [backup.velero.io/backup-volumes, backup.velero.io/backup-volumes-excludes]
    at: pkg/apis/velero/v1/labels_annotations.go
    says: the annotations of a pod that add volumes to File System Backup, or take them out; such a volume gets no snapshot
  node_agent:
    is: node-agent
    at: pkg/nodeagent/node_agent.go
    says: the DaemonSet that must have a pod on the node of a volume whose files are copied
  snapshot_class:
    is: velero.io/csi-volumesnapshot-class
    at: pkg/apis/velero/v1/labels_annotations.go
    says: the label that chooses among the VolumeSnapshotClasses of a driver
  csi_feature:
    is: EnableCSI
    at: pkg/apis/velero/v1/constants.go
    says: with this feature, a CSI volume gets a CSI snapshot, and none from the plugin of a provider
  aws_disks:
    is: ebs.csi.aws.com
    at: https://github.com/vmware-tanzu/velero-plugin-for-aws/blob/800bcfb14d8e446ddd9aff91a36e551cbf79414d/velero-plugin-for-aws/volume_snapshotter.go
    says: the CSI driver whose volumes the plugin for AWS snapshots
  azure_disks:
    is: disk.csi.azure.com
    at: https://github.com/vmware-tanzu/velero-plugin-for-microsoft-azure/blob/1b682ce13010adb7da68f185f8ae44fd678b1003/velero-plugin-for-microsoft-azure/volume_snapshotter.go
    says: the same for Azure
  gcp_disks:
    is: [pd.csi.storage.gke.io, gcp.csi.confidential.cloud]
    at: https://github.com/vmware-tanzu/velero-plugin-for-gcp/blob/2cb9bfc32bf159602a230378124396107c9fa145/velero-plugin-for-gcp/volume_snapshotter.go
    says: the same for Google Cloud
  restore_uploads:
    is: PutRestoreLog
    at: pkg/controller/restore_controller.go
    says: each restore uploads its log and results, whatever the access mode of the storage location
  unpacked_backup:
    is: TempDir
    at: pkg/archive/extractor.go
    says: a restore unpacks the archive in the temporary directory of the process
  claim_binding:
    is: resetVolumeBindingInfo
    at: pkg/restore/restore.go
    says: a restored claim loses the annotations of its binding, and keeps its volumeName unless it is provisioned again
  sync_period:
    is: backupSyncReconcilePeriod
    at: pkg/controller/backup_sync_controller.go
    says: a cluster learns of another's backup at most once a minute, by creating its Backup and PodVolumeBackups with their status
  copied_claim:
    is: velero.io/pvc-name
    at: pkg/podvolume/configs/configs.go
    says: the annotation of a PodVolumeBackup that names its claim
  host_path:
    is: isHostPathVolume
    at: pkg/podvolume/backupper.go
    says: File System Backup skips a hostPath volume with a warning, and the backup is Completed
  copy_labels:
    is: [velero.io/backup-name, velero.io/backup-uid, velero.io/restore-name, velero.io/storage-location]
    at: pkg/apis/velero/v1/labels_annotations.go
    says: connect the copy of a volume to its Backup or Restore, and a Backup to its location
  deletion:
    is: DeleteBackupRequest
    at: pkg/controller/backup_deletion_controller.go
    says: deletes a backup from the store, unless it is in progress or its location is read-only or unavailable
  repeated_features:
    is: StringArray
    at: pkg/cmd/util/flag/array.go
    says: a second `--features` replaces the first
  uploaded_claim:
    is: [SourcePVC, SourceNamespace, PVCUIDLabel]
    at: pkg/backup/actions/csi/pvc_action.go
    says: how a DataUpload names the claim whose snapshot it moved
  restored_files:
    is: [SnapshotID, PVCUIDLabel]
    at: pkg/podvolume/restorer.go
    says: a PodVolumeRestore names the snapshot of a PodVolumeBackup, and the claim that it fills
  downloaded_claim:
    is: [TargetVolume, SourceNamespace]
    at: pkg/restore/actions/csi/pvc_action.go
    says: how a DataDownload names the claim that was saved
  snapshot_counts:
    is: [volumeSnapshotsCompleted, csiVolumeSnapshotsCompleted]
    at: pkg/apis/velero/v1/backup_types.go
    says: a Backup counts its snapshots without naming their volumes, and omits a count of 0
  repository_phase:
    is: BackupRepositoryPhaseNotReady
    at: pkg/repository/backup_repo_op.go
    says: while the BackupRepository of a namespace is NotReady, its volumes are neither copied nor restored
not_judged:
- without a restore plan, which volumes the snapshots of a Backup are of, and restores from the snapshots of a provider
- strategic merge patches of resource modifiers, which are refused
- snapshots of volumes in a test restore beside the application, which restores none
- CSI snapshots were not run, and the plugin for AWS took its snapshots from a simulated EC2 API; only file system backups restored real data

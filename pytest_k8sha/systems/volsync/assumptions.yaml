system: VolSync
source: https://github.com/backube/volsync
versions: [v0.16.0]
groups: [volsync.backube]
page: backups.md
read: ReplicationSources, and the address in the Secret of a restic or rclone mover
levels: [state]
assumed:
  restore_mover:
    is: moverPodLabels
    at: https://github.com/backube/volsync/blob/5ca54dab/internal/controller/mover/restic/mover.go
    says: a mover has only the labels, security context and resources of its own source or destination
  source:
    is: [sourcePVC, paused]
    at: api/v1alpha1/replicationsource_types.go
    says: a source copies one claim of its namespace, unless it is paused
  triggers:
    is: getTrigger
    at: internal/controller/statemachine/machine.go
    says: a manual trigger takes precedence over a schedule; without either, copies run continuously
  last_success:
    is: [SetLastSyncTime, SetLastSyncDuration]
    at: internal/controller/statemachine/machine.go
    says: the end and the duration of the last completed copy, with all its retries
  failure:
    is: [MoverResultFailed, SynchronizingReasonError]
    at: api/v1alpha1/common_types.go
    says: how a source reports a failed mover, and an error of the controller
  repository:
    is: [RESTIC_REPOSITORY, RESTIC_HOST]
    at: mover-restic/entry.sh
    says: all sources use the same host name and path, so a repository cannot tell their snapshots apart
  mover_volumes:
    is: /mnt/
    at: internal/controller/utils/utils.go
    says: where a mover's additional volumes are mounted
  pod_label:
    is: SetOwnedByVolSync
    at: internal/controller/mover/restic/mover.go
    says: a mover pod has the label app.kubernetes.io/created-by=volsync, and its moverPodLabels
  empty_volume:
    is: Directory is empty skipping backup
    at: mover-restic/entry.sh
    says: a restic mover that finds an empty volume logs this, and succeeds without a snapshot
  mover_user:
    is: volsync.backube/privileged-movers
    at: docs/usage/permissionmodel.rst
    says: without this annotation, a mover cannot change the owner of a file, although it runs as root by default
not_judged:
- a ReplicationDestination does not prove a restore, because it also succeeds if the repository has no snapshot
- a copy lacks the mover's log, so it does not show that an empty volume was skipped
- rsync and rclone count as backups, although only their destination can keep earlier versions

system: K8up
source: https://github.com/k8up-io/k8up
versions: [v2.15.0]
groups: [k8up.io]
page: backups.md
read: Schedules, Backups, Snapshots, Restores and PreBackupPods, the annotations of claims and pods, and the settings of the operator
levels: [state]
assumed:
  restore_pod:
    is: k8upjob
    at: https://github.com/k8up-io/k8up/blob/80a2ae8c/operator/job/job.go
    says: the label of each pod; other labels, and the security context of its container, come from a PodConfig
  claims:
    is: listAndFilterPVCs
    at: operator/backupcontroller/executor.go
    says: without the annotation, a bound claim is saved if it is ReadWriteOnce or ReadWriteMany; with it, if its value is true
  empty_backup:
    is: nothing to backup
    at: operator/backupcontroller/executor.go
    says: a Backup that selects nothing succeeds
  selectors:
    is: LabelSelectors
    at: operator/backupcontroller/backup_utils.go
    says: a claim or pod must match one of them
  settings:
    is: [k8up.io/backup, k8up.io/backupcommand, BACKUP_SKIP_WITHOUT_ANNOTATION, BACKUP_DATAPATH, BACKUP_GLOBALS3ENDPOINT]
    at: cmd/operator/main.go
    says: the annotations, and the variables of the operator that apply to every Schedule
  command_path:
    is: backupAnnotatedPod
    at: cmd/restic/main.go
    says: the output of a command has the path /NAMESPACE-CONTAINER, followed by the file extension
  snapshots:
    is: SyncSnapshotList
    at: restic/kubernetes/snapshots.go
    says: the Snapshots of a namespace mirror those of each repository, with their dates and paths
  result:
    is: [HasSucceeded, HasFailedPreBackup]
    at: api/v1/status.go
    says: the condition Completed is also True after a failure; only its reason differs
  backends:
    is: getSupportedBackends
    at: api/v1/backend.go
    says: the types of backend, and which of several is used
  random_schedules:
    is: "@daily-random"
    at: operator/schedulecontroller/randomizer.go
    says: such a schedule has the usual interval, at a time that the operator chooses
  pod_label:
    is: k8upjob
    at: operator/job/job.go
    says: the label of backup pods
not_judged:
- what a backup command or a PreBackupPod dumps, and the files that restic arguments exclude
- Archives, and the volumes that a PodConfig adds

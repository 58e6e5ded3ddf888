Schedule.velero.io Backup.velero.io:
  references:
  - at: spec{,.template}.storageLocation
    to: BackupStorageLocation.velero.io
    confused_with: VolumeSnapshotLocation.velero.io
    built_in: [default]
    together: true
    effect: every backup fails validation
  - at: spec{,.template}.volumeSnapshotLocations[]
    to: VolumeSnapshotLocation.velero.io
    confused_with: BackupStorageLocation.velero.io
    built_in: [default]
    together: true
    effect: every backup fails validation
  - {at: "spec{,.template}.resourcePolicy.name", to: ConfigMap, effect: every backup fails validation}
Schedule.velero.io:
  schedules:
  - {at: spec.schedule, severity: error, effect: the Schedule fails validation and makes no backup}
  limits:
  - at: spec
    less: schedule
    than: template.ttl
    defaults: [null, 720h]
    effect: a backup expires before the next one is complete
Restore.velero.io:
  references:
  - {at: spec.resourceModifier.name, to: ConfigMap, effect: the restore fails validation}
BackupStorageLocation.velero.io:
  references:
  - {at: spec.credential.name, to: Secret, effect: the location is unavailable}
  claims:
  - {at: spec.default, resource: to be the default location, effect: Velero keeps only one as the default}

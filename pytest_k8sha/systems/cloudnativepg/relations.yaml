Backup.postgresql.cnpg.io ScheduledBackup.postgresql.cnpg.io Pooler.postgresql.cnpg.io Database.postgresql.cnpg.io Publication.postgresql.cnpg.io Subscription.postgresql.cnpg.io:
  references:
  - {at: spec.cluster.name, to: Cluster.postgresql.cnpg.io, together: true, effect: the operator never acts on it}
Backup.postgresql.cnpg.io ScheduledBackup.postgresql.cnpg.io:
  references:
  - &method
    at: spec{[!method],[method=barmanObjectStore]}.cluster.name
    to: Cluster.postgresql.cnpg.io
    requires: spec.backup.barmanObjectStore
    effect: every backup with the default method, barmanObjectStore, fails
    remedy: >-
      set spec.method to one that the Cluster is configured for, or configure this one there; the method plugin also
      needs spec.pluginConfiguration.name
    severity: error
  - <<: *method
    at: spec[method=volumeSnapshot].cluster.name
    requires: spec.backup.volumeSnapshot
    effect: every backup with the method volumeSnapshot fails
  - <<: *method
    at: spec[method=plugin].cluster.name
    requires: spec.plugins
    effect: every backup with the method plugin fails
  - at: spec[method=plugin].cluster.name
    to: Cluster.postgresql.cnpg.io
    member: spec.pluginConfiguration.name
    requires: spec.plugins[].name
    effect: no plugin takes the backup
Cluster.postgresql.cnpg.io:
  references:
  - at: spec.imageCatalogRef.name
    to: ImageCatalog.postgresql.cnpg.io ClusterImageCatalog.postgresql.cnpg.io
    effect: no instance is created
  - at: spec.plugins[].parameters.barmanObjectName
    to: ObjectStore.barmancloud.cnpg.io
    together: true
    effect: no WAL is archived
  - at: spec.backup.barmanObjectStore.s3Credentials.{accessKeyId,secretAccessKey}.name
    to: Secret
    effect: no WAL is archived
  - {at: "spec.{bootstrap.initdb.secret,superuserSecret}.name", to: Secret, effect: the user gets no password}
  claims:
  - at: spec.backup.barmanObjectStore.serverName
    resource: the archive {name}
    within: {spec.backup.barmanObjectStore.destinationPath: "", spec.backup.barmanObjectStore.endpointURL: ""}
    effect: the second cluster cannot archive its WAL
  limits:
  - {at: spec, less: maxSyncReplicas, than: instances, severity: error, effect: &refused the operator refuses it}
  - at: spec[instances][storage]
    less: minSyncReplicas
    than: maxSyncReplicas
    or_equal: true
    defaults: [null, 0]
    severity: error
    effect: *refused
  - at: spec[!postgresql.synchronous.standbyNamesPre][!postgresql.synchronous.standbyNamesPost]
    less: postgresql.synchronous.number
    than: instances
    severity: error
    effect: *refused
  - at: spec[storage].primaryLease
    less: renewDeadlineSeconds
    than: leaseDurationSeconds
    defaults: [10, 15]
    severity: error
    effect: *refused
  - at: spec[storage].primaryLease
    less: retryPeriodSeconds
    factor: 1.2
    than: renewDeadlineSeconds
    defaults: [2, 10]
    severity: error
    effect: *refused
  - at: spec
    less: smartShutdownTimeout
    than: stopDelay
    defaults: [180, 1800]
    effect: the smart shutdown is skipped, and clients are disconnected at once
ScheduledBackup.postgresql.cnpg.io:
  schedules:
  - at: spec.schedule
    fields: 6
    effect: the operator, which reads the first field as seconds, refuses it or makes backups at other times

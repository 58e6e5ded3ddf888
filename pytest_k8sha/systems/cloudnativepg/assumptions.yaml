system: CloudNativePG
source: https://github.com/cloudnative-pg/cloudnative-pg
versions: [v1.22.0, v1.30.0]
groups: [cnpg.io, cloudnative-pg.io]
page: databases.md
read: pods by their labels, the servers by `psql` in them, and Cluster, Backup, ScheduledBackup and ObjectStore
levels: [state, behaviour]
ran: 1.30.2, which fails AVL-DBS-009
notes:
- >-
  By default, CloudNativePG replicates asynchronously, so a failover can lose writes. An operator reverts changes to its
  servers, so remedies name the fields of its Cluster object. Without any fault, AVL-DBS-004 checks the backups.
assumed:
  recovery_job:
    is: full-recovery
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534db/pkg/specs/jobs.go
    says: the `cnpg.io/jobRole` of the pod that recovers, which has no `cnpg.io/podRole`
  empty_archive:
    is: cnpg.io/skipEmptyWalArchiveCheck
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534db/docs/src/recovery.md
    says: unless it is `enabled`, a recovery stops if the folder to archive into is not empty
  archiving_off:
    is: cnpg.io/skipWalArchiving
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534db/docs/src/labels_annotations.md
    says: if it is `enabled`, the operator sets `archive_mode` to `off`
  instance:
    is: "cnpg.io/podRole=instance"
    text: [= "cnpg.io", /podRole, '= "instance"']
    at: pkg/utils/labels_annotations.go
    says: the label of servers; poolers have another role
  cluster:
    is: cnpg.io/cluster
    text: [= "cnpg.io", '"/cluster"']
    at: pkg/utils/labels_annotations.go
    says: the label that names the cluster of a pod
  container:
    is: postgres
    text: PostgresContainerName = "postgres"
    at: pkg/specs/pods.go
    says: the container that runs the server
  conditions:
    is: [ContinuousArchiving, LastBackupSucceeded]
    at: api/v1/cluster_types.go
    says: the conditions of a Cluster for WAL archiving and for its last backup
  backup_started:
    is: BackupStarted
    at: api/v1/cluster_types.go
    says: the reason with which `LastBackupSucceeded` is False while a backup runs
  hibernation:
    is: cnpg.io/hibernation
    text: [= "cnpg.io", /hibernation]
    at: pkg/utils/labels_annotations.go
    says: the annotation that stops all instances of a Cluster
  failover_delay:
    is: failoverDelay
    at: api/v1/cluster_types.go
    says: the seconds for which the operator waits before it replaces an unhealthy primary
  isolation_check:
    is: isolationCheck
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/docs/src/instance_manager.md
    says: since 1.27, and by default, a primary that reaches neither the API server nor another instance fails its liveness probe
  lease:
    is: leaseDurationSeconds
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/docs/src/failover.md
    says: a replica waits for the primary's Lease before it is promoted, by default for 15 seconds; the Lease does not stop the old primary
  refused_counts:
    is: [minSyncReplicas, maxSyncReplicas, synchronous, primaryLease]
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/internal/webhook/v1/cluster_webhook.go
    says: the webhook refuses more synchronous standbys than there are, a minimum above the maximum, and periods of the lease that do not fit
  plugin_archive:
    is: [barmanObjectName, serverName]
    at: https://github.com/cloudnative-pg/plugin-barman-cloud/blob/9967e2caabf20362a5ac5812fc320b25e1f43a2d/internal/cnpgi/operator/config/config.go
    says: the parameters of the Barman Cloud plugin; the server name defaults to the name of the Cluster
  recovery_window:
    is: ServerRecoveryWindow
    at: https://github.com/cloudnative-pg/plugin-barman-cloud/blob/9967e2caabf20362a5ac5812fc320b25e1f43a2d/internal/cnpgi/instance/recovery_window.go
    says: the first and last base backup in the catalog of each server name; both are absent if it has none
  replica_cluster:
    is: IsReplica
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/api/v1/cluster_funcs.go
    says: "`replica.enabled` decides; without it, a Cluster is a replica unless `replica.primary` names it"
  promoted_passwords:
    is: About PostgreSQL Roles
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/docs/src/replica_cluster.md
    says: a promotion sets the passwords of the application user, the superuser and managed roles from the replica's Secrets
  promotion_token:
    is: promotionToken is only allowed for primary clusters
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/a95a534dbe0854495b863bbc1b7651f74d310916/internal/webhook/v1/cluster_webhook.go
    says: the webhook refuses to demote a Cluster that still has a promotionToken
not_judged:
- the content of the object store
- a replica cluster, in which no server accepts writes
- AVL-DBS-009 fails even with synchronous replication; no write is lost, but the operator does not replace a primary that reaches no replica
- CloudNativePG's PostgreSQL images were not run

# The MariaDB operator, Percona's operators, and the MySQL operator.
MariaDB.k8s.mariadb.com:
  references:
  - {at: "spec.rootPasswordSecretKeyRef[!generate].name", to: Secret, effect: its pods do not start}
  quorums:
  - at: spec[galera.enabled][!replicasAllowEvenNumber].replicas
    severity: error
    effect: the API server refuses an even number for Galera
Backup.k8s.mariadb.com PhysicalBackup.k8s.mariadb.com Restore.k8s.mariadb.com Database.k8s.mariadb.com User.k8s.mariadb.com Grant.k8s.mariadb.com Connection.k8s.mariadb.com SqlJob.k8s.mariadb.com MaxScale.k8s.mariadb.com:
  references:
  - at: spec.mariaDbRef.name
    to: MariaDB.k8s.mariadb.com ExternalMariaDB.k8s.mariadb.com
    together: true
    effect: the operator never acts on it
PerconaXtraDBCluster.pxc.percona.com:
  quorums:
  - at: spec[!unsafeFlags.pxcSize][!allowUnsafeConfigurations].pxc.size
    effect: the operator does not run an even number
PerconaXtraDBClusterBackup.pxc.percona.com PerconaXtraDBClusterRestore.pxc.percona.com:
  references:
  - {at: spec.pxcCluster, to: PerconaXtraDBCluster.pxc.percona.com, together: true, effect: it fails}
PerconaServerMySQL.ps.percona.com:
  quorums:
  - {at: "spec[!unsafeFlags.mysqlSize].mysql[!clusterType=async].size", effect: &group Group Replication needs a majority}
  - {at: "spec[!unsafeFlags.orchestratorSize][mysql.clusterType=async].orchestrator.size", effect: Orchestrator needs a majority}
InnoDBCluster.mysql.oracle.com:
  references:
  - {at: spec.secretName, to: Secret, effect: the cluster gets no root account}
  quorums:
  - {at: spec.instances, effect: *group}
PerconaXtraDBCluster.pxc.percona.com PerconaServerMySQL.ps.percona.com:
  schedules:
  - {at: "spec.backup.schedule[].schedule", effect: it makes no backup}

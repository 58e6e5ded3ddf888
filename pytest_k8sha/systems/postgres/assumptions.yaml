system: PostgreSQL
source: https://www.postgresql.org/docs/
versions: []
groups: [postgres-operator.crunchydata.com]
page: databases.md
read: the role, replication state and tables of each server, with `psql` in its pod
levels: [manifests, state, behaviour]
ran: "15"
assumed:
  primary:
    is: pg_is_in_recovery
    at: https://github.com/postgres/postgres/blob/014f9f34d2527c14cdf4150863c053d2a117c1c7/src/backend/access/transam/xlogfuncs.c
    says: returns whether the server is in recovery; a server that is not counts as a primary
  replayed:
    is: pg_last_wal_replay_lsn
    at: https://github.com/postgres/postgres/blob/014f9f34d2527c14cdf4150863c053d2a117c1c7/src/backend/access/transam/xlogfuncs.c
    says: returns the position in the write-ahead log (WAL) up to which a replica has applied changes
  timeline:
    is: pg_walfile_name
    at: https://github.com/postgres/postgres/blob/014f9f34d2527c14cdf4150863c053d2a117c1c7/src/backend/access/transam/xlogfuncs.c
    says: returns the name of a WAL file, which starts with the current timeline as eight hexadecimal digits
  synchronous:
    is: synchronous_standby_names
    at: https://github.com/postgres/postgres/blob/0038c1e2181b520a9307aae6587e110468072392/src/backend/replication/syncrep.c
    says: if it is empty, no commit waits for a replica; a commit whose wait is canceled succeeds with only a warning
  success:
    is: "00000"
    at: https://github.com/postgres/postgres/blob/020794ee42a3413b416898e7931a8a3a5b43e9ab/src/bin/psql/common.c
    says: the value of the `psql` variable `SQLSTATE` after a statement succeeds
  lost_connection:
    is: EXIT_BADCONN
    at: https://github.com/postgres/postgres/blob/020794ee42a3413b416898e7931a8a3a5b43e9ab/src/bin/psql/common.c
    says: a non-interactive `psql` exits with this code when it loses its connection, and does not reconnect
  chart_credentials:
    is: [POSTGRES_POSTGRES_PASSWORD, POSTGRES_PASSWORD_FILE, POSTGRESQL_PORT_NUMBER]
    at: https://github.com/bitnami/charts/blob/0068ed9dbe19b910c2941fcd313fdcc257e59f26/bitnami/postgresql/templates/read/statefulset.yaml
    says: in Bitnami's chart, the superuser has a password of its own if `POSTGRES_USER` names an application's user, and each password may be in a file
  lint_image_data:
    is: /var/lib/postgresql/data
    at: https://github.com/docker-library/postgres/blob/6edb0a8c4def40c371514b34aef9037ec82d9110/15/bookworm/Dockerfile
    says: the data directory and the declared volume of the official image before 18; the image has no upload client and no `curl`
  lint_image_data_18:
    is: /var/lib/postgresql/18/docker
    at: https://github.com/docker-library/postgres/blob/6edb0a8c4def40c371514b34aef9037ec82d9110/18/bookworm/Dockerfile
    says: the data directory of the official image from 18 on, with its major version
  lint_image_hba:
    is: host all all all
    at: https://github.com/docker-library/postgres/blob/6edb0a8c4def40c371514b34aef9037ec82d9110/docker-entrypoint.sh
    says: the only line that the entrypoint adds to `pg_hba.conf`; it does not allow replication
  dump_end:
    is: PostgreSQL database cluster dump complete
    at: https://github.com/postgres/postgres/blob/3e98c8ce50e46d58b91bf3ea806e995296dc5b91/src/bin/pg_dump/pg_dumpall.c
    says: the last comment that pg_dumpall writes; that of pg_dump lacks the word "cluster"
  checkpoint:
    is: oldestActiveXid
    at: https://github.com/postgres/postgres/blob/0239800893ef4901e3c085e06534934a485d3bf0/src/include/catalog/pg_control.h
    says: an online checkpoint records its time and the oldest transaction that was still running; other checkpoints record none
  witness:
    is: REPMGR_NODE_TYPE
    at: https://github.com/bitnami/charts/blob/02562b353d4ad5631f992d2e78e4f0cb1a46d4a9/bitnami/postgresql-ha/templates/postgresql/witness-statefulset.yaml
    says: its value is `witness` in the container of a repmgr witness
  restore_mode:
    is: timescaledb.restoring
    at: https://github.com/timescale/timescaledb/blob/35a1e357d86a731036bb74f9e144cfa2b0ceca6d/sql/restoring.sql
    says: the setting that `timescaledb_pre_restore()` turns on; the function also stops background workers
  extension_images:
    is: [extension_control_path, dynamic_library_path]
    at: https://github.com/cloudnative-pg/cloudnative-pg/blob/0138f6a0580ce69a44e073ceca01113491ab82cd/docs/src/imagevolume_extensions.md
    says: the settings by which a server finds the extensions that CloudNativePG mounts as image volumes under `/extensions`
  leader_service:
    is: ClusterPrimaryService
    at: https://github.com/CrunchyData/postgres-operator/blob/054ed3840fc361bde75f54e974955c2fb93ae9bd/internal/controller/postgrescluster/cluster.go
    says: Crunchy's Service for writes has no selector, and its endpoint is the cluster IP of the Service that Patroni maintains
  system_identifier:
    is: systemIdentifier
    at: https://github.com/CrunchyData/postgres-operator/blob/054ed3840fc361bde75f54e974955c2fb93ae9bd/pkg/apis/postgres-operator.crunchydata.com/v1beta1/patroni_types.go
    says: "`status.patroni` of a PostgresCluster has the system identifier of its database"
  barman_catalog:
    is: [end_time_iso, cluster_size]
    at: https://github.com/EnterpriseDB/barman/blob/081bb8d2541a0b8e6aed2fe5df0d579d4b2d679d/barman/infofile.py
    says: the end of a base backup with its time zone, and the size of the database; Barman 3.4 lists neither
  barman_unreadable:
    is: unreadable_backups
    at: https://github.com/EnterpriseDB/barman/blob/081bb8d2541a0b8e6aed2fe5df0d579d4b2d679d/barman/cloud.py
    says: a backup whose `backup.info` cannot be read is left out of the list
  pgbackrest_exit_codes:
    is: ["checksum: 26", "format: 29", "file-missing: 55", "crypto: 95"]
    at: https://github.com/pgbackrest/pgbackrest/blob/bd22b6809d308265e603ddd96f51559338fa90e2/build/error.yaml
    says: the exit codes for a damaged or missing file
  pgbackrest_stanza_status:
    is: INFO_STANZA_STATUS_CODE_MISSING_STANZA_PATH
    at: https://github.com/pgbackrest/pgbackrest/blob/bd22b6809d308265e603ddd96f51559338fa90e2/src/command/info/info.c
    says: the status 1 of a stanza that does not exist; 2 and 3 mean that it has no backup, and 99 is any other error
  chart_standby:
    is: [POSTGRES_REPLICATION_MODE, POSTGRES_MASTER_HOST, POSTGRES_REPLICATION_PASSWORD_FILE]
    at: https://github.com/bitnami/charts/blob/0068ed9dbe19b910c2941fcd313fdcc257e59f26/bitnami/postgresql/templates/primary/statefulset.yaml
    says: how Bitnami's chart makes a server the standby of another, and passes its passwords
not_judged:
- Barman stores in Azure or Google Cloud Storage, and backups that consist of volume snapshots
- sequences, views, large objects, roles and unlogged tables in a dump
- logical replication, and a standby cluster, in which no server accepts writes
- values of `synchronous_commit` for other databases or roles; the test tables are in the database `postgres`
- a clone in the same namespace whose pods have no operator's labels; its system identifier makes it a member
- servers whose image has no shell or no `psql`
- differences between releases; the sources were read at the linked commits, not at release tags

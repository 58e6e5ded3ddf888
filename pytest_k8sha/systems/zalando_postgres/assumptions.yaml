system: Zalando's Postgres Operator
source: https://github.com/zalando/postgres-operator
versions: [v1.10.0, v2.0.1]
groups: [acid.zalan.do]
page: databases.md
read: pods by their labels, the servers by `psql` in them, and the postgresql object
levels: [state, behaviour]
ran: "2.0.1"
notes:
- >-
  With the operator's defaults, an isolated primary accepts writes until Patroni demotes it. Its PgBouncer can keep
  connections to a demoted primary for longer than 90 s, and those settings change only in an image of your own.
assumed:
  application:
    is: application=spilo
    text: "application: spilo"
    at: charts/postgres-operator/values.yaml
    says: the label of each server's pod, unless `cluster_labels` of the operator has others
  cluster:
    is: cluster-name
    text: "cluster_name_label: cluster-name"
    at: charts/postgres-operator/values.yaml
    says: the label that names the cluster of a pod
  container:
    is: postgres
    text: PostgresContainerName
    at: pkg/util/constants/kubernetes.go
    says: the container that runs the server
  periods:
    is: [ttl, loop_wait, retry_timeout]
    at: https://github.com/patroni/patroni/blob/de6b22c800a4e5edb351482f0bf64415271003f6/patroni/config.py
    says: Patroni lowers the last two until `loop_wait` plus twice `retry_timeout` fits into `ttl`
  reverted:
    is: synchronous_mode
    at: pkg/cluster/sync.go
    says: the operator sets it to the value in `spec.patroni`, also after `patronictl edit-config`
  standby:
    is: standby_host
    at: https://github.com/zalando/postgres-operator/blob/a7aaad0a0b9517bb46077f2925eb80ae8ebe1a0c/docs/user.md
    says: a standby cluster needs the passwords of its source, unless it is one instance that only replays an archive
  password_variables:
    is: [PGPASSWORD_STANDBY, PGPASSWORD_SUPERUSER]
    at: https://github.com/zalando/postgres-operator/blob/a7aaad0a0b9517bb46077f2925eb80ae8ebe1a0c/pkg/cluster/k8sres.go
    says: refer to the Secrets of the replication user and the superuser
not_judged:
- the status of the object postgresql, and operators with labels of their own
- backups with WAL-G, clones, and the replication of standby clusters
- the Spilo image was not run; the tests use its scripts with Debian's PostgreSQL and Patroni
- with the operator's defaults, AVL-DBS-011 fails; the experiments passed after the remedies were applied

system: MongoDB
source: https://www.mongodb.com/docs/manual/
versions: []
groups: []
page: databases.md
read: the role, replica set configuration and collections of each server, with `mongosh` or `mongo` in its pod, or with PyMongo
levels: [manifests, state, behaviour]
ran: "8.0"
assumed:
  not_applied:
    is: NotWritablePrimary
    at: https://github.com/mongodb/mongo/blob/007ba93486927dc7162c9b0f9d719e86b87fd8fe/src/mongo/base/error_codes.yml
    says: only this error of a member that is not the primary counts as a refused write; after the others of its category, the write may have been applied
  implicit_write_concern:
    is: majority
    at: https://www.mongodb.com/docs/v5.0/reference/mongodb-defaults/
    says: the default write concern, unless the voting members that hold data are no more than a majority because of arbiters; then it is 1
    since: "5.0"
  direct_shard_access:
    is: directShardOperations
    at: https://www.mongodb.com/docs/manual/reference/supported-shard-direct-commands/
    says: a user needs this role to write directly to a shard of a cluster that has several
    since: "8.0"
  bitnami_credentials:
    is: [MONGODB_ROOT_USER, MONGODB_ROOT_PASSWORD, MONGODB_INITIAL_PRIMARY_ROOT_USER, MONGODB_INITIAL_PRIMARY_ROOT_PASSWORD]
    at: https://github.com/bitnami/containers/blob/4fe538c531073079670e646b7ef9ddabded23d15/bitnami/mongodb/8.0/debian-12/rootfs/opt/bitnami/scripts/mongodb-env.sh
    says: the administrator in Bitnami's image, by default `root`; with the suffix `_FILE`, a variable names a file
  official_credentials:
    is: [MONGO_INITDB_ROOT_USERNAME, MONGO_INITDB_ROOT_PASSWORD]
    at: https://hub.docker.com/_/mongo
    says: the administrator in the official image
  percona_credentials:
    is: [/etc/users-secret/MONGODB_DATABASE_ADMIN_USER, /etc/users-secret/MONGODB_DATABASE_ADMIN_PASSWORD]
    at: https://github.com/percona/percona-server-mongodb-operator
    says: the files in which Percona's operator gives each member its database administrator
  operator_key_file:
    is: /var/lib/mongodb-mms-automation/authentication/keyfile
    at: https://github.com/mongodb/mongodb-kubernetes-operator
    says: the only credential in a server container of MongoDB's operator; it is the password of the user `__system`
  archive:
    is: "0x8199e26d"
    at: https://github.com/mongodb/mongo-tools/blob/master/common/archive/archive.go
    says: the first four bytes of an archive of mongodump, in little-endian order
  shell_telemetry:
    is: disableTelemetry()
    at: https://www.mongodb.com/docs/mongodb-shell/telemetry/
    says: turns off the telemetry of mongosh
  lint_image_entrypoint:
    is: MONGO_INITDB_ROOT_USERNAME
    at: https://github.com/docker-library/mongo/blob/2c69a57b939afb99266e8f97258adb178e9559e0/docker-entrypoint.sh
    says: only the entrypoint of the official image reads it; the entrypoint also switches from root to the user `mongodb`
  lint_image_data:
    is: /data/db
    at: https://github.com/docker-library/mongo/blob/2c69a57b939afb99266e8f97258adb178e9559e0/Dockerfile-linux.template
    says: the data directory and a declared volume of the official image, which has no upload client and no `curl`
  lint_old_sidecar:
    is: OP_QUERY
    at: https://github.com/cravall/mongo-k8s-sidecar/issues/132
    says: the driver of `mongo-k8s-sidecar` sends this operation, which current servers refuse
  percona_size:
    is: unsafeFlags.replsetSize
    at: https://github.com/percona/percona-server-mongodb-operator/blob/b15af50030bfc5558813b86b160e87fd304a409c/pkg/apis/psmdb/v1/psmdb_defaults.go
    says: without it or an arbiter, Percona's operator refuses or raises an even size
not_judged:
- the write concern that an application sets in its connection string or on a write
- mongos, the cluster-wide default write concern of a sharded cluster, and dumps of a sharded cluster
- servers that allow only X.509, LDAP or Kerberos logins
- in a restored dump, indexes, users, and the fractions of numbers in nested documents
- operators, and the official and Bitnami images, were not run

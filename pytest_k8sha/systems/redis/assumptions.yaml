system: Redis and Valkey
source: https://valkey.io/docs/
versions: []
groups: []
page: databases.md
read: the role, replication state and keys of each server, with `redis-cli` or `valkey-cli` in its pod
levels: [manifests, state, behaviour]
ran: "Redis 7, Valkey 9, OpsTree's operator 0.26.0"
notes:
- >-
  After a partition, OpsTree's Redis Operator may demote the primary that the Sentinels chose. Its Service `NAME-master`
  follows a failover only every 30 s, and not while a primary that hangs is ready.
assumed:
  title:
    is: proc-title-template
    at: https://github.com/valkey-io/valkey/blob/4fbab5740bfef66918d6c2950dd2b3b4e07815a2/src/config.c
    says: by default, the title of a server process has its address and port
  password:
    is: REDISCLI_AUTH
    at: https://github.com/valkey-io/valkey/blob/55bbbe09a3b37a98c907dbfbc225768ff253e84f/src/valkey-cli.c
    says: the variable from which the client reads the password
  sentinel_channel:
    is: __sentinel__:hello
    at: https://github.com/valkey-io/valkey/blob/4fbab5740bfef66918d6c2950dd2b3b4e07815a2/src/sentinel.c
    says: each Sentinel subscribes to this channel on the servers that it monitors
  too_few_replicas:
    is: NOREPLICAS
    at: https://github.com/valkey-io/valkey/blob/4fbab5740bfef66918d6c2950dd2b3b4e07815a2/src/server.c
    says: the error for a write to a primary with fewer replicas than min-replicas-to-write
  dump_time:
    is: ctime
    at: https://github.com/valkey-io/valkey/blob/4fbab5740bfef66918d6c2950dd2b3b4e07815a2/src/rdb.c
    says: the field of an RDB file that records when it was begun
  idle_time:
    is: hasActiveChildProcess
    at: https://github.com/valkey-io/valkey/blob/4fbab5740bfef66918d6c2950dd2b3b4e07815a2/src/db.c
    says: an access during a snapshot does not reset the idle time of a key, so that time dates the key but not its value
  bitnami:
    is: [VALKEY_PASSWORD, VALKEY_PASSWORD_FILE, VALKEY_TLS_ENABLED, VALKEY_TLS_PORT, VALKEY_TLS_CERT_FILE, VALKEY_TLS_KEY_FILE, VALKEY_TLS_CA_FILE]
    at: https://github.com/bitnami/charts/blob/1226a31eee93b0f44696322cde9dc8de9ec42651/bitnami/valkey/templates/sentinel/statefulset.yaml
    says: the variables of Bitnami's chart; those of its Redis chart start with REDIS
  operator:
    is: [REDIS_PASSWORD, TLS_MODE, REDIS_TLS_CERT, REDIS_TLS_CERT_KEY, REDIS_TLS_CA_KEY]
    at: https://github.com/OT-CONTAINER-KIT/redis-operator/blob/00940cbadddbb172acfc6d3a6778ac084152a4b8/internal/k8sutils/statefulset.go
    says: the variables of OpsTree's operator
  chart_role:
    is: isMaster
    at: https://github.com/bitnami/charts/blob/044a12c7cc54630f0bd7d5c02a02d0caaddee707/bitnami/redis/templates/sentinel/service.yaml
    says: the label that the optional Service for writes of Bitnami's chart selects, with the value `true`
  operator_role:
    is: RedisRoleLabelKey
    at: https://github.com/OT-CONTAINER-KIT/redis-operator/blob/5dd04e17419a9a32bd0d220fc9dae5dffbf4f39a/internal/k8sutils/redis-cluster.go
    says: one Service of OpsTree's operator selects the primaries of all shards by this label; its other Services select a StatefulSet
  operator_replication:
    is: redis_setup_type
    at: https://github.com/OT-CONTAINER-KIT/redis-operator/blob/v0.26.0/internal/controller/common/labels.go
    says: the label of the pods of a RedisReplication, with the value `replication`
  operator_primary:
    is: connected_slaves
    at: https://github.com/OT-CONTAINER-KIT/redis-operator/blob/v0.26.0/internal/k8sutils/redis.go
    says: of two primaries, OpsTree's operator keeps the first that still counts a replica, whichever the Sentinels chose
  lint_image_data:
    is: /data
    at: https://github.com/redis/docker-library-redis/blob/e5650da99bb377b2ed4f9f1ef993ff24729b1c16/7.4/debian/Dockerfile
    says: the working directory of the official image, whose command names no configuration file
  sentinel_quorum:
    is: quorum
    at: https://github.com/OT-CONTAINER-KIT/redis-operator/blob/5dd04e17419a9a32bd0d220fc9dae5dffbf4f39a/api/common/v1beta2/common_types.go
    says: is 2 by default in a RedisSentinel
not_judged:
- whether the application really sends WAIT, and whether its client follows a failover
- the status of the objects of OpsTree's operator; its RedisCluster and `spec.sentinel` of a RedisReplication have not run
- Redis Enterprise, KeyDB, Dragonfly, and servers that listen only on a Unix socket
- append-only files as backups, and an archive with the RDB files of several shards
- OpsTree's images were not run; the tests use their entry points and configuration files
- with the defaults of OpsTree's operator, AVL-DBS-009 fails; the experiments passed after the remedies were applied

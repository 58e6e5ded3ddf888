system: MinIO Operator
source: https://github.com/minio/operator
versions: [v5.0.0, v7.1.1]
groups: [minio.min.io]
page: storage.md
read: the pools, the drives and the health of each Tenant; with or without the operator, `mc admin info` of the servers
levels: [manifests, state, behaviour]
ran: "the server, RELEASE.2025-01-20; not the operator"
notes:
- >-
  The open-source MinIO is no longer maintained, and `minio/minio` and `minio/mc` were removed from Docker Hub in
  September 2026. A pod with such an image cannot start on a node that has not cached it. The same tags stayed on
  `quay.io`. Copy them to your own registry. AVL-STA-009 asks the registry whether an image still exists.
lint:
  LNT-106: the images that were removed
assumed:
  healthy:
    is: green
    at: pkg/apis/minio.min.io/v2/types.go
    says: "`status.healthStatus` when all drives are online"
  offline:
    is: drivesOffline
    at: pkg/apis/minio.min.io/v2/types.go
    says: the drives of all pools that are offline
  servers:
    is: servers
    at: pkg/apis/minio.min.io/v2/types.go
    says: the servers of one pool; an object is in one pool alone
  write_quorum:
    is: StandardSCParity
    at: https://github.com/minio/minio/blob/827004cd6d3da8f49a5320c94ae74ae128156ed6/cmd/erasure-server-pool.go
    says: a read needs the data drives of an erasure set; a write needs one more if their number equals the parity
  credentials:
    is: [MINIO_ROOT_USER, MINIO_ROOT_PASSWORD, MINIO_ROOT_USER_FILE, MINIO_ROOT_PASSWORD_FILE, MINIO_CONFIG_ENV_FILE]
    at: https://github.com/minio/minio/blob/827004cd6d3da8f49a5320c94ae74ae128156ed6/internal/config/constants.go
    says: the variables from which a server, and the client in its container, get the root credentials
  lint_ellipsis:
    is: "{1...n}"
    at: https://github.com/minio/minio/blob/7aac2a2c5b7c882e68c1ce017d8256be2feea27f/docs/distributed/README.md
    says: a range of servers or drives has three dots
  lint_quorum_probe:
    is: ClusterCheckHandler
    at: https://github.com/minio/minio/blob/7aac2a2c5b7c882e68c1ce017d8256be2feea27f/cmd/healthcheck-handler.go
    says: "`/minio/health/cluster` fails without a quorum, while `/minio/health/ready` does not"
not_judged:
- site replication, the healing of a replaced drive, and storage classes other than STANDARD

system: etcd
source: https://etcd.io/docs/
versions: []
groups: []
page: control-plane.md
read: the status, member list, alarms and keys of each member, and snapshots
levels: [state, behaviour]
ran: 3.4.16 and 3.6.16
assumed:
  checksum:
    is: SHA-256
    text: sha256.Size
    at: https://github.com/etcd-io/etcd/blob/0077b3fe6e20a1e0ce6a8752c130d6b95b6f5276/etcdutl/snapshot/v3_snapshot.go
    says: the checksum in the last 32 bytes of a snapshot; the database before it is a multiple of 512 bytes long
  revision_bump:
    is: [--bump-revision, --mark-compacted]
    at: https://github.com/etcd-io/etcd/blob/06bcacececce1b60ae14434fca767d79adae6ff2/etcdutl/etcdutl/snapshot_command.go
    says: the flags that make a restore raise the latest revision and mark it as compacted; each requires the other
    since: v3.5.10
  default_quota:
    is: 2 GiB
    text: 2 * 1024 * 1024 * 1024
    at: https://github.com/etcd-io/etcd/blob/0917288ad5a01bdfe44c7794380a7f920fb047cc/server/storage/quota.go
    says: the storage quota of a member that sets none
  size:
    is: [dbSize, dbSizeQuota]
    text: [DbSize, DbSizeQuota]
    at: https://github.com/etcd-io/etcd/blob/14b2cdebef78430da320c3f838d0272de8220b75/server/etcdserver/api/v3rpc/maintenance.go
    says: the status fields with the size that counts against the quota, including free space, and the configured quota
  errors:
    is: errors
    text: resp.Errors
    at: https://github.com/etcd-io/etcd/blob/14b2cdebef78430da320c3f838d0272de8220b75/server/etcdserver/api/v3rpc/maintenance.go
    says: the status field that lists the active alarms, and reports that a member has no leader
not_judged:
- the free space of a member whose quota is disabled by a negative value
- differences between releases; the sources were read at the linked commits, not at release tags

"""The lint rules for scripts, databases and storage, which several systems share."""

from __future__ import annotations

from pytest_k8sha.lint.engine.finding import Rule

NOT_EXPANDED = Rule(
    "LNT-007",
    "error",
    "A reference to a variable that is not expanded",
    "The program gets the text of the reference, or an empty string, instead of the value. The rule finds `${NAME}` "
    "in a command without a shell. It finds `$(NAME)` before its definition, in a probe if the variable has "
    "`valueFrom`, and from an optional key that its ConfigMap lacks.",
    "define the variable first, or let a shell expand it",
)
ENDLESS = Rule(
    "LNT-010",
    "warning",
    "A script that may never end",
    "A backup job that hangs neither completes nor fails. The rule finds a loop that compares a value with itself, "
    "and a backup CronJob without a deadline.",
    "correct the loop, and set activeDeadlineSeconds",
)
INCOMPLETE_BACKUP = Rule(
    "LNT-011",
    "warning",
    "A backup that is not kept, is incomplete, or may be stale",
    "The mistake shows only when the backup is needed. The rule finds a dump that is lost with its pod, comes from a "
    "headless Service, or lacks options; Longhorn backups without a target; and a Velero selector or hook that misses "
    "the data.",
    "back up all data from the primary to storage that outlives the pod",
)
FORBIDDEN = Rule(
    "LNT-012",
    "warning",
    "A request that the pod's service account may not make",
    "The API server refuses the request. The rule compares `kubectl` commands and sidecars with the pod's roles.",
    "add the verb to the Role",
)
IGNORED = Rule(
    "LNT-014",
    "error",
    "A setting that the system ignores",
    "The system starts without an error, and runs with its defaults. Examples are a configuration file where the "
    "server does not read it, the variables of an entrypoint that `command` replaces, and settings and parameters "
    "that Longhorn or Rook ignore.",
    "put the setting where the system reads it",
    not_broken=("unknown-setting", "removed-setting"),
)
DATA_DIRECTORY = Rule(
    "LNT-015",
    "error",
    "Data that is not where the server keeps it",
    "The server starts with an empty data directory. The rule finds a data directory that is not on the claim, and a "
    "`pg_basebackup` into another directory than the server's.",
    "use the same directory, on a persistent volume",
)
REPLICATION = Rule(
    "LNT-016",
    "warning",
    "Replication that does not start, or does not resume",
    "The pods are ready, but their data differs. The rule finds replicas without any replication, a replication user "
    "that nothing creates or that cannot log in, and a MySQL replica that does not resume after a restart.",
    "configure replication, or use an operator",
)
MEMBERS = Rule(
    "LNT-017",
    "error",
    "Members that cannot form their cluster",
    "The members cannot find or authenticate each other, or wait for each other forever. The rule finds member names "
    "under the wrong Service, MinIO addresses that do not match the pods, a MinIO probe that waits for its own "
    "quorum, and a key file with a mode that `mongod` refuses.",
    "make the members' names, number and probes agree with the StatefulSet",
)
VERSIONS = Rule(
    "LNT-018",
    "error",
    "A tool that does not support the server's version",
    "The tool fails on each attempt. The rule knows XtraBackup 2 with MySQL 8, `mongo-k8s-sidecar` with MongoDB 5.1 "
    "or later, and the Ceph releases that Rook no longer runs.",
    "use a version of the tool that supports the server",
)
STORAGE = Rule(
    "LNT-019",
    "warning",
    "Storage that cannot provide its volumes or their copies",
    "Claims stay pending, or the loss of one node loses data. The rule finds Longhorn replicas that may share a node, "
    "a Ceph pool that needs more hosts than its cluster has, and a StorageClass with an unknown or erasure-coded "
    "pool.",
    "make the storage class, the pool and the nodes agree",
)

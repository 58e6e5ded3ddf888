"""The lint rules for scripts, databases and storage, which several systems share."""

from __future__ import annotations

from pytest_k8sha.rules.lint.engine.finding import Rule

NOT_EXPANDED = Rule(
    "LNT-007",
    "error",
    "A reference to a variable that is not expanded",
    "The program gets the text of the reference, or an empty string, instead of the value.",
    "define the variable first, or let a shell expand it",
)
ENDLESS = Rule(
    "LNT-010",
    "warning",
    "A script that may never end",
    "A backup job that hangs neither completes nor fails.",
    "correct the loop, and set activeDeadlineSeconds",
)
INCOMPLETE_BACKUP = Rule(
    "LNT-011",
    "warning",
    "A backup that is not kept, is incomplete, or may be stale",
    "The mistake shows only when the backup is needed.",
    "back up all data from the primary to storage that outlives the pod",
)
FORBIDDEN = Rule(
    "LNT-012",
    "warning",
    "A request that the pod's service account may not make",
    "The API server refuses the request.",
    "add the verb to the Role",
)
IGNORED = Rule(
    "LNT-014",
    "error",
    "A setting that the system ignores",
    "The system starts without an error, and runs with its defaults.",
    "put the setting where the system reads it",
    not_broken=("unknown-setting", "removed-setting"),
)
DATA_DIRECTORY = Rule(
    "LNT-015",
    "error",
    "Data that is not where the server keeps it",
    "The server starts with an empty data directory.",
    "use the same directory, on a persistent volume",
)
REPLICATION = Rule(
    "LNT-016",
    "warning",
    "Replication that does not start, or does not resume",
    "The pods are ready, but their data differs.",
    "configure replication, or use an operator",
)
MEMBERS = Rule(
    "LNT-017",
    "error",
    "Members that cannot form their cluster",
    "The members cannot find or authenticate each other, or wait for each other forever.",
    "make the members' names, number and probes agree with the StatefulSet",
)
VERSIONS = Rule(
    "LNT-018",
    "error",
    "A tool that does not support the server's version",
    "The tool fails on each attempt.",
    "use a version of the tool that supports the server",
)
STORAGE = Rule(
    "LNT-019",
    "warning",
    "Storage that cannot provide its volumes or their copies",
    "Claims stay pending, or the loss of one node loses data.",
    "make the storage class, the pool and the nodes agree",
)

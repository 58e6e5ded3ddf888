"""The lint rules for scripts, databases and storage, which several systems share."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.rules.lint.engine.finding import Rule

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.engine.finding import Severity


def _rule(id_: str, severity: Severity, title: str, why: str, remedy: str) -> Rule:
    return Rule(id_, severity, title, why, remedy, page="docs/lint.md#scripts-databases-and-storage")


HIDDEN_FAILURE = _rule(
    "LNT-005",
    "error",
    "A script that reports a failed backup as a success",
    "The Job completes, no alert fires, and an empty or truncated dump replaces a good one.",
    "run the script with bash, and start it with set -eo pipefail",
)
MISSING_PROGRAM = _rule(
    "LNT-006",
    "error",
    "A program that the image does not contain",
    "The script fails, or the probe never passes.",
    "use an image that contains the program",
)
NOT_EXPANDED = _rule(
    "LNT-007",
    "error",
    "A reference to a variable that is not expanded",
    "The program gets the text of the reference, or an empty string, instead of the value.",
    "define the variable first, or let a shell expand it",
)
UNDEFINED = _rule(
    "LNT-008",
    "warning",
    "A script that uses a variable that nothing defines",
    "The shell replaces it with an empty string.",
    "add the variable to the container's env",
)
LOGGED_SECRET = _rule(
    "LNT-009",
    "warning",
    "A script that writes a password to its log",
    "With set -x, the shell prints each command after it has expanded the variables.",
    "remove -x",
)
ENDLESS = _rule(
    "LNT-010",
    "warning",
    "A script that may never end",
    "A backup job that hangs neither completes nor fails.",
    "correct the loop, and set activeDeadlineSeconds",
)
INCOMPLETE_BACKUP = _rule(
    "LNT-011",
    "warning",
    "A backup that is not kept, is incomplete, or may be stale",
    "The mistake shows only when the backup is needed.",
    "back up all data from the primary to storage that outlives the pod",
)
FORBIDDEN = _rule(
    "LNT-012",
    "warning",
    "A request that the pod's service account may not make",
    "The API server refuses the request.",
    "add the verb to the Role",
)
CLEANUP = _rule(
    "LNT-013",
    "warning",
    "A cleanup of snapshots that deletes too much, or frees nothing",
    "It deletes the snapshots of other volumes, or the snapshots stay in the storage system.",
    "select the snapshots by label, and use a class with deletionPolicy: Delete",
)
IGNORED = _rule(
    "LNT-014",
    "error",
    "A setting that the system ignores",
    "The system starts without an error, and runs with its defaults.",
    "put the setting where the system reads it",
)
DATA_DIRECTORY = _rule(
    "LNT-015",
    "error",
    "Data that is not where the server keeps it",
    "The server starts with an empty data directory.",
    "use the same directory, on a persistent volume",
)
REPLICATION = _rule(
    "LNT-016",
    "warning",
    "Replication that does not start, or does not resume",
    "The pods are ready, but their data differs.",
    "configure replication, or use an operator",
)
MEMBERS = _rule(
    "LNT-017",
    "error",
    "Members that cannot form their cluster",
    "The members cannot find or authenticate each other, or wait for each other forever.",
    "make the members' names, number and probes agree with the StatefulSet",
)
VERSIONS = _rule(
    "LNT-018",
    "error",
    "A tool that does not support the server's version",
    "The tool fails on each attempt.",
    "use a version of the tool that supports the server",
)
STORAGE = _rule(
    "LNT-019",
    "warning",
    "Storage that cannot provide its volumes or their copies",
    "Claims stay pending, or the loss of one node loses data.",
    "make the storage class, the pool and the nodes agree",
)
RULES = (
    *(HIDDEN_FAILURE, MISSING_PROGRAM, NOT_EXPANDED, UNDEFINED, LOGGED_SECRET, ENDLESS, INCOMPLETE_BACKUP, FORBIDDEN),
    *(CLEANUP, IGNORED, DATA_DIRECTORY, REPLICATION, MEMBERS, VERSIONS, STORAGE),
)

if TYPE_CHECKING:
    Mistake = Any

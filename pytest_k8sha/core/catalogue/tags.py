"""What a bundled check declares about itself, so that reports need no list of ids."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class Tag(StrEnum):
    """Puts a check into a group that its topic, such as ``AVL-DBS``, does not define."""

    # Do tenants stay apart?
    NETWORK_PROBE = "network-probe"
    """It tries real connections between tenants."""
    OPTIONAL_SUBJECTS = "optional-subjects"
    """It may have no subjects, but isolation is not proved if it is left out of the run."""
    NAMESPACE_CHANGE = "namespace-change"
    """It tries whether a tenant can change namespaces."""
    ESCALATION = "escalation"
    """It tries whether a tenant can give itself more permissions."""

    # Does the service stay up?
    REAL_LOSS = "real-loss"
    """It stops a node or a zone, or a process that is lost with its node."""
    ASSUMED_BY_REHEARSALS = "assumed-by-rehearsals"
    """A rehearsal assumes that what it checks works."""
    USAGE = "usage"
    """Its verdict depends on the measured usage of CPU and memory."""
    REFERENCES = "references"
    """It reports the objects and keys that a pod needs, and that do not exist."""

    # Does failover work?
    REAL_FAILOVER = "real-failover"
    """It causes a failover between clusters."""
    DATABASE_REPLICA = "database-replica"
    """It shows whether the replica of a database can take over."""

    # Does the backup restore?
    REAL_RESTORE = "real-restore"
    """It restores a backup."""
    BACKUP = "backup"
    """Its problems mean that a backup is missing, or cannot be restored."""
    DATA_DIRECTORY = "data-directory"
    """It reports a data directory that may not be on a claim."""
    RECOVERY_TIME = "recovery-time"
    """Its failures cost time in a recovery, and no data."""

    # On a copy of a cluster
    READS_ADD_ONS = "reads-add-ons"
    """It reads custom resources, whose values a copy may have redacted."""
    ENDPOINTS = "endpoints"
    """It tries whether a tenant can direct the endpoints of its Services to other addresses."""


@dataclass(frozen=True)
class FaultTrial:
    """The fault that a check injects. Such a check reports a pass only for the workloads that the fault affected."""

    fault: Literal["pod", "update", "drain", "node", "zone", "restore"]
    subjects: Literal["workloads", "databases", "claims"] = "workloads"
    sufficient: bool = True
    """False if its fault is a mild one of its kind: its failure counts, but its pass is no proof."""
    objects_only: bool = False
    """It restores no volume, so it proves nothing for a StatefulSet."""
    or_node: bool = False
    """It stops a node instead if the cluster has no zone that it may stop."""
    suggested: bool = False
    """Whether the history suggests it for a workload that has not been tested with this fault."""

"""What a bundled check declares about itself, so that no other code names its id."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class Tag(StrEnum):
    """Gives a check a role, or puts it into a group that its topic, such as ``AVL-DBS``, does not define."""

    # Do tenants stay apart?
    NEIGHBOUR_ACCESS = "neighbour-access"
    """It reviews what a tenant may do in the namespaces of others."""
    CLUSTER_ACCESS = "cluster-access"
    """It reviews what a tenant may do in the whole cluster."""
    PUBLIC_ACCESS = "public-access"
    """It reviews what every user may do."""
    IMPERSONATION = "impersonation"
    KUBELET_ACCESS = "kubelet-access"
    POD_SECURITY_LABELS = "pod-security-labels"
    POD_SECURITY_PROBE = "pod-security-probe"
    SHARED_STORAGE = "shared-storage"
    NETWORK_POLICIES = "network-policies"
    """It evaluates the policies between tenants, and tries no connection."""
    NETWORK_PROBE = "network-probe"
    """It tries real connections between tenants."""
    OPTIONAL_SUBJECTS = "optional-subjects"
    """It may have no subjects, but isolation is not proved if it is left out of the run."""
    NAMESPACE_CHANGE = "namespace-change"
    """It tries whether a tenant can change namespaces."""
    ESCALATION = "escalation"
    """It tries whether a tenant can give itself more permissions."""

    # Does the service stay up?
    WORKLOAD_LIST = "workload-list"
    """It has one subject for each workload that should run."""
    WORKLOAD_HEALTH = "workload-health"
    """It reports the workloads whose pods do not run now."""
    OBJECT_HEALTH = "object-health"
    """It reports the objects whose status says that they are broken now."""
    CLUSTER_DNS = "cluster-dns"
    REPLICATION = "replication"
    """It shows that each database has a primary with replicas. That decides which other database checks run."""
    NOT_FOR_EVERY_DATABASE = "not-for-every-database"
    """A database may have no read-only member, and no Service for only writes or only reads."""
    REAL_LOSS = "real-loss"
    """It stops a node or a zone, or a process that is lost with its node."""
    ASSUMED_BY_REHEARSALS = "assumed-by-rehearsals"
    """A rehearsal assumes that what it checks works."""
    USAGE = "usage"
    """Its verdict depends on the measured usage of CPU and memory."""
    REFERENCES = "references"
    """It reports the objects and keys that a pod needs, and that do not exist."""

    # Does failover work?
    CLUSTER_LOSS = "cluster-loss"
    """It stops a cluster, and measures when the service of the failover plan is back."""
    ROUTE_CONTROLLERS = "route-controllers"
    """It shows whether each route has a controller."""
    STANDBY_CREDENTIALS = "standby-credentials"
    REAL_FAILOVER = "real-failover"
    """It causes a failover between clusters."""
    DATABASE_REPLICA = "database-replica"
    """It shows whether the replica of a database can take over."""

    # Does the backup restore?
    BACKUP_COVERAGE = "backup-coverage"
    """It records the table of recovery points."""
    DATASTORE_BACKUP = "datastore-backup"
    DATABASE_BACKUP = "database-backup"
    DATA_WITHOUT_CLAIM = "data-without-claim"
    """It reports data that is lost with its pod."""
    REAL_RESTORE = "real-restore"
    """It restores a backup."""
    BACKUP = "backup"
    """Its problems mean that a backup is missing, or cannot be restored."""
    DATA_DIRECTORY = "data-directory"
    """It reports a data directory that may not be on a claim."""
    RECOVERY_TIME = "recovery-time"
    """Its failures cost time in a recovery, and no data."""

    # What a rehearsal simulates
    ZONE_REHEARSAL = "zone-rehearsal"
    NODE_REHEARSAL = "node-rehearsal"
    DRAIN_REHEARSAL = "drain-rehearsal"
    SELECTED_REHEARSAL = "selected-rehearsal"
    """It rehearses the loss or the drain of the nodes that the user selects."""
    LOAD_REHEARSAL = "load-rehearsal"
    NEW_POD_REHEARSAL = "new-pod-rehearsal"
    STANDBY_REHEARSAL = "standby-rehearsal"
    RECOVERY_DEPENDENCIES = "recovery-dependencies"
    """It runs with the rehearsals, but its verdict follows from the objects."""
    READS_ALL_KINDS = "reads-all-kinds"
    """It runs with the rehearsals, to reuse the lists that the copy has read."""

    # On a copy of a cluster
    READS_CONTROL_PLANE = "reads-control-plane"
    """It reads settings of the control plane, and a copy has its own."""
    READS_UNCOPIED_VALUES = "reads-uncopied-values"
    CONNECTS = "connects"
    """It connects to addresses that the objects name."""
    POD_ADMISSION = "pod-admission"
    """It predicts whether the API server admits the next pod of a workload."""
    POD_BY_CONTROLLER = "pod-by-controller"
    """It creates a workload, whose controller sends the request for the pod."""
    EXTERNAL_IPS = "external-ips"
    ADMISSION_POLICIES = "admission-policies"
    """It relies on the enforcement of the cluster's admission policies."""
    QUOTA_USAGE = "quota-usage"
    READS_ADD_ONS = "reads-add-ons"
    """It reads custom resources, whose values a copy may have redacted."""
    ENDPOINTS = "endpoints"
    """It tries whether a tenant can direct the endpoints of its Services to other addresses."""

    # What `k8sha lint --fix` edits
    FIX_TAINTS_POLICY = "fix-taints-policy"
    FIX_MAX_UNAVAILABLE = "fix-max-unavailable"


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

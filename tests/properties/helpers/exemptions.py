"""What the properties leave out, each with its reason."""

from fnmatch import fnmatchcase

UNCOVERED_CHECKS = {
    "AVL-STA-009": "its evidence is the answer of an image registry during the run",
    "AVL-WIF-008": "it needs two clusters with different objects, and the cases share one",
    "AVL-VIP-001": "it asks hosts for a virtual address, and reads no object",
    "TEN-OBJ-001": "its mutants are faulty Tenant controllers, which must run",
    "FLT-ALR-001": "it reads no object and no clock, only what Prometheus and Alertmanager report now",
    "FLT-MON-001": "it reads no object, and the metrics server computes the age by its own clock",
    "RST-MAN-004": "it restores a file into a new cluster, and writes cannot be replayed",
    "RST-PGR-001": "its evidence is a real recovery from an object store during the run",
    "RST-VEL-006": "a Velero server restores into another cluster, and writes cannot be replayed",
}
"""Read-only checks that no case runs."""

UNUSED_MUTANTS = {
    "restarts/image-deleted": "it needs an image registry",
    "losses/good": "each variation starts a copy; losses/all also has workloads that pass",
    "changes/good": "without a change, there is nothing to rehearse",
    "volsync/good": "the copies in other namespaces really share its restic repository",
    "volsync/volsync-source-deleted": "the copies in other namespaces bring back a backup tool",
    "volsync/volsync-secret-missing": "without Secrets, a recent copy passes with an unknown place",
}
"""Mutants that fail their checks only with something that the shared cluster lacks."""

# In these three, a key has the ids of checks and a variation. Both are patterns.
LESS_DATA = {
    ("AVL-USE-003", "*"): (
        "the cluster is the subject of several figures; the pod range is skipped, and another one passes"
    ),
}

SAME_MEANING = {
    ("AVL-WRK-003", "a native sidecar"): (
        "a sidecar stops after the main container, so the main container needs the preStop hook"
    ),
    ("AVL-CNI-003 AVL-ING-002 RST-COV-001 TEN-PLR-001", "a native sidecar"): (
        "Typha, ingress-nginx, Velero and Polaris never run as sidecars; if not found, nothing passes"
    ),
    ("RST-CLU-002", "a native sidecar"): "the server of Velero never runs as a sidecar",
    ("AVL-STA-004", "pod-level resources"): (
        "a LimitRange of the type Container gives its defaults to a container without resources"
    ),
    ("AVL-STO-008 FLT-CON-005 FLT-SUB-00[12]", "unrelated objects"): (
        "a cluster has one Longhorn, Consul or Submariner, so the copies belong to the same installation"
    ),
    ("FLT-IST-002", "unrelated objects"): "a Gateway of Istio selects pods in all namespaces",
    ("AVL-STA-008", "unrelated objects"): "a copy of the CSI driver can mount the same volumes",
    ("RST-CLU-003", "unrelated objects"): "the copies deploy the same CRDs and namespaces in time",
    ("RST-ETC-009", "unrelated objects"): "a copy of the CronJob saves the same etcd",
    ("TEN-KMJ-001", "unrelated objects"): "the copies really share the schema of a datastore",
    (
        "RST-MAN-003 RST-VEL-001",
        "another order",
    ): "they compare objects with a backup field by field, and only the objects are rewritten",
    (
        "RST-VEL-001",
        "other units",
    ): "it compares objects with a backup field by field, and only the objects are rewritten",
    (
        "FLT-XDN-00[23]",
        "unrelated objects",
    ): "a second external-dns publishes the same names, from any namespace",
}

EXPIRY = {
    ("FLT-FLX-001", "Kustomization.*"): "it checks settings; FLT-FLX-002 checks the status",
    ("AVL-STO-007", "CephCluster.*"): "it checks where pods run; AVL-STO-001 checks the health",
    ("AVL-USE-003", "*Metrics.timestamp"): "it counts addresses and objects, and uses no sample",
    ("RST-VEL-008", "backups"): "it checks what a Schedule selects; RST-VEL-009 checks its Backups",
    ("TEN-VIS-001", "Lease.renewTime"): "it checks who can list Leases, and not their content",
    ("AVL-API-001", "Lease.renewTime"): "it asks each API server; AVL-API-002 checks the Leases",
    ("RST-WFL-001", "backups"): "it checks templates, and reads no run",
    ("RST-CFG-001", "*"): "it checks scripts; RST-COV-001 judges the age of backups",
    ("RST-CLU-001", "backups"): "what GitOps applies needs no backup, and does not expire",
    ("RST-CLU-00[23]", "*"): "they check settings; RST-COV-001 judges the age of backups",
    (
        (
            "FLT-API-00[12] FLT-BAL-* FLT-DNS-* FLT-DRF-* FLT-IDN-* FLT-LBS-* FLT-MCS-* FLT-NET-* "
            "FLT-RBA-* FLT-RNG-* FLT-VER-* FLT-XDN-00[23]"
        ),
        "Lease.renewTime",
    ): "they share one status of each cluster, whose Leases only FLT-API-003 judges",
    ("RST-BIA-00[12]", "*"): "they compare objectives, and use no measurement",
    ("RST-OBJ-004", "*"): "it reads the current settings of the bucket",
    ("RST-ETC-001 RST-MAN-00[13] RST-OBJ-002 RST-VEL-00[157]", "*"): (
        "they read the content of a backup now; RST-ETC-002, RST-MAN-005, RST-OBJ-001 and RST-VEL-002 judge its age"
    ),
    ("*", "Node.lastHeartbeatTime"): (
        "the node controller sets Ready to Unknown when heartbeats stop; AVL-LDR-001 checks that it runs"
    ),
}

BY_PROPERTY = {
    "less_data_never_helps": LESS_DATA,
    "same_meaning_same_verdict": SAME_MEANING,
    "evidence_expires": EXPIRY,
}


def is_exempt(name, check, variation):
    for checks, exempt_variation in BY_PROPERTY[name]:
        names_check = any(fnmatchcase(check, pattern) for pattern in checks.split())
        if names_check and fnmatchcase(variation, exempt_variation):
            return True
    return False

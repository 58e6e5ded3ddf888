"""Which resources a copy holds."""

from __future__ import annotations

DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
API_SERVICES = "apiservices.apiregistration.k8s.io"
REVISIONS = "controllerrevisions.apps"
RBAC = (
    "roles.rbac.authorization.k8s.io",
    "rolebindings.rbac.authorization.k8s.io",
    "clusterroles.rbac.authorization.k8s.io",
    "clusterrolebindings.rbac.authorization.k8s.io",
)
REQUIRED = ("nodes", "pods")
MAX_OBJECT_BYTES = 16 * 2**20
"""etcd allows 1.5 MiB of protobuf by default, and JSON needs six bytes for a control character."""

_SUBDOMAINS = (
    "admissionregistration", "certificates", "coordination", "discovery", "events", "flowcontrol.apiserver",
    "internal.apiserver", "networking", "node", "rbac.authorization", "resource", "scheduling", "storage",
    "storagemigration",
)  # fmt: skip
GROUPS_WITHOUT_PREFIX = frozenset(
    {"", "apps", "autoscaling", "batch", "policy", *(f"{s}.k8s.io" for s in _SUBDOMAINS)}
)
"""The groups whose name is not part of an etcd key."""
BUILT_IN_GROUPS = GROUPS_WITHOUT_PREFIX | {"apiextensions.k8s.io", "apiregistration.k8s.io"}

NOT_COPIED = frozenset(
    {
        "certificatesigningrequests.certificates.k8s.io",
        "componentstatuses",
        "events",
        "events.events.k8s.io",
        "ipaddresses.networking.k8s.io",
        "leasecandidates.coordination.k8s.io",
        "leases.coordination.k8s.io",
        "podcertificaterequests.certificates.k8s.io",
        "servicecidrs.networking.k8s.io",
        "storageversionmigrations.storagemigration.k8s.io",
        "storageversions.internal.apiserver.k8s.io",
    }
)
"""The state of one control plane. A copy has its own."""


def is_built_in(resource: str) -> bool:
    return resource.partition(".")[2] in BUILT_IN_GROUPS

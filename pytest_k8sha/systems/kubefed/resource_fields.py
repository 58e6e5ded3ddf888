"""The fields of the resources of KubeFed, for the linter."""

from pathlib import Path

from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields

_GROUPS = ("types.kubefed.io", "core.kubefed.io", "scheduling.kubefed.io")
_UNSERVED = {
    "federation.k8s.io": "use the resources of a federation engine, such as a PropagationPolicy of Karmada; to test a "
    "failover of your own, describe it in a failover plan (k8sha schema failover)"
}

RESOURCE_FIELDS = [
    ResourceFields(Path(__file__).with_name("fields.yaml"), _GROUPS, unserved=_UNSERVED)
]

"""The fields of the resources of Open Cluster Management, for the linter."""

from pathlib import Path

from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields

_GROUPS = ("cluster.open-cluster-management.io", "work.open-cluster-management.io")
RESOURCE_FIELDS = [ResourceFields(Path(__file__).with_name("fields.yaml"), _GROUPS)]

"""The fields of the resources of Istio, for the linter."""

from pathlib import Path

from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields

RESOURCE_FIELDS = [
    ResourceFields(
        Path(__file__).with_name("fields.yaml"), ("networking.istio.io", "security.istio.io")
    )
]

"""The fields of the resources of Karmada, for the linter."""

from pathlib import Path

from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields

RESOURCE_FIELDS = [ResourceFields(Path(__file__).with_name("fields.yaml"), ("policy.karmada.io",))]

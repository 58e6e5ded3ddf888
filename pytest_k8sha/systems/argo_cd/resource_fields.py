"""The fields of the resources of Argo CD, for the linter."""

from pathlib import Path

from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields

RESOURCE_FIELDS = [ResourceFields(Path(__file__).with_name("fields.yaml"), ("argoproj.io",))]

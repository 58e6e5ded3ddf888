"""Registers the `kind` provider."""

from pytest_k8sha.clusters.providers.kind.provider import KindProvider

PROVIDERS = [KindProvider()]

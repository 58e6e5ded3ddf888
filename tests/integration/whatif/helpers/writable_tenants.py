"""A pytest plugin that lets checks write to existing tenants, so that the source of a twin gives its own verdicts."""

import pytest

from pytest_k8sha.models.tenants.tenant import Tenant


def pytest_configure() -> None:
    pytest.MonkeyPatch().setattr(Tenant, "owned", True)

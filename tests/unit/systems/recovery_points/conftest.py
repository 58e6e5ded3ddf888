import pytest

from pytest_k8sha.core import clock
from tests.unit.rules.workloads.test_health import NOW


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)

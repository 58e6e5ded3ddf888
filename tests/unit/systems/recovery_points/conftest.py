import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.models.network.rules import Rules
from tests.unit.models.diagnosis.test_health import NOW


@pytest.fixture(autouse=True)
def _fixed_clock_and_listed_policies(monkeypatch):
    def rules_of(cluster):
        return Rules.of_manifests(cluster.snapshot.list("networking.k8s.io/v1", "NetworkPolicy"))

    monkeypatch.setattr(Rules, "of", rules_of)
    monkeypatch.setattr(clock, "epoch", lambda: NOW)

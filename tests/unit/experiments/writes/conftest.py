import pytest

from pytest_k8sha.experiments.writes import continuous, replication
from tests.unit.experiments.writes.sites import Pair


@pytest.fixture
def pair(monkeypatch: pytest.MonkeyPatch) -> Pair:
    monkeypatch.setattr(continuous, "HISTORY", 0.05)
    monkeypatch.setattr(replication, "SHORTEST_FREEZE", 0.05)
    return Pair()

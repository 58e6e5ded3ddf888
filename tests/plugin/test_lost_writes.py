"""`cluster.writes` on simulated nodes, with a store in the test's process."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

MANIFEST = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: notes}
spec:
  selector: {matchLabels: {app: notes}}
  template:
    metadata: {labels: {app: notes}}
    spec:
      containers: [{name: notes, image: "notes:1"}]
"""

TESTS = """
import time
from pytest_k8sha import K8shaError

class Notes(dict):
    closed_until = 0.0

    def write(self, cluster, key, value):
        if time.monotonic() < self.closed_until:
            raise ConnectionError
        self[key] = value

    def read(self, cluster):
        return self.copy()

    def take(self, cluster):
        return [self.popitem() for _ in range(len(self))]

@pytest.fixture
def notes(cluster):
    cluster.apply("notes.yaml")
    return Notes()

def test_short_outage(cluster, notes):
    with cluster.writes(notes.write, notes.read), cluster.node_drained("deployment/notes"):
        notes.closed_until = time.monotonic() + 2

def test_outage_until_the_undo(cluster, notes):
    with cluster.writes(notes.write, notes.read, timeout=5):
        with cluster.node_drained("deployment/notes"):
            notes.closed_until = float("inf")
        notes.closed_until = 0.0

def test_rollout(cluster, notes):
    with cluster.writes(notes.write, notes.read):
        cluster.restart("deployment/notes")

def test_slow_recovery(cluster, notes):
    with cluster.writes(notes.write, notes.read, objective="downtime <= 2s"):
        notes.closed_until = time.monotonic() + 4
        cluster.restart("deployment/notes")

def test_queue(cluster, notes):
    async def take_oldest(cluster):
        return [(key, notes.pop(key)) for key in list(notes)[:5]]

    with cluster.writes(notes.write, take_oldest, consumes=True, objective="recovery <= 20s"):
        with cluster.node_drained("deployment/notes"):
            notes.closed_until = time.monotonic() + 2

def test_no_fault(cluster, notes):
    with cluster.writes(notes.write, notes.read):
        pass

def test_a_read_that_consumes(cluster, notes):
    with pytest.raises(K8shaError), cluster.writes(notes.write, notes.take):
        pytest.fail("the block ran")
"""


def test_pauses_are_shown_and_writes_must_work_during_the_fault(real: Inner) -> None:
    real.pytester.makefile(".yaml", notes=MANIFEST)
    real.write(TESTS)

    result = real.run(apart=True)

    assert real.verdicts() == {
        "test_short_outage[local] local": "passed",
        "test_outage_until_the_undo[local] local": "failed",
        "test_rollout[local] local": "passed",
        "test_slow_recovery[local] local": "failed",
        "test_queue[local] local": "passed",
        "test_no_fault[local] local": "inconclusive",
        "test_a_read_that_consumes[local] local": "passed",
    }
    pause = re.search(r"test_short_outage.*pause ([\d.]+) s", result.stdout.str())
    assert float(pause[1]) >= 1.5
    assert re.search(r"test_queue.*recovery <= 20s: passed", result.stdout.str())

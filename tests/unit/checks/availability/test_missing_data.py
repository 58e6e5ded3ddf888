"""A pod that is taken away and does not come back, or only late: that is a finding, not an open question."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.disruptions import pod_loss
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.probes.cluster_health import state_recorder
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import ClusterState, PodState
from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.models.workloads.model import Inventory
from tests.unit.workload_sample import pods, workload


class Away:
    """An engine, and the cluster that it works on: of two pods one is deleted, and there again at once, or when it has
    been seen to be missing for ``back`` seconds."""

    name = "away"

    def __init__(self, back: float) -> None:
        self._back, self._gone = back, float("inf")
        self._returned = not back

    @property
    def ready(self) -> list[str]:
        return (
            ["web-a-0", "web-b-1"]
            if clock.now() < self._gone
            else ["web-b-1", "new"][: 1 + self._returned]
        )

    def look(self, *_: Any) -> ClusterState:
        asked = clock.now()
        seen = [
            PodState(
                name,
                "shop",
                name,
                "a",
                "u-web",
                ready=True,
                leaving=False,
                restarts=0,
                address="",
                trouble="",
            )
            for name in self.ready
        ]
        self._returned = self._returned or asked > self._gone + self._back
        return ClusterState(asked, clock.now(), {pod.uid: pod for pod in seen}, {})

    def resolve(self, _: Any) -> Candidates:
        return Candidates((Target("Pod", "web-a-0", "shop", uid="web-a-0"),), 2, "pods")

    def risks(self, *_: Any) -> dict[str, list[str]]:
        return {}

    def steady(self, _: Any) -> Observation:
        return Observation(len(self.ready) == 2, f"{len(self.ready)} of 2 ready")

    def inject(self, _: Any) -> None:
        self._gone = clock.now()

    def observe(self, _: Any) -> Observation:
        return Observation(holds=True, seen="it is gone")

    def lasts(self, _: Any) -> bool:
        return False

    def recover(self, _: Any) -> None: ...


@pytest.mark.parametrize(
    ("within", "back", "message"),
    [(30.0, 0.0, ""), (0.1, 0.15, ""), (0.1, 60.0, "was not recovered")],
)
def test_a_pod_that_stays_away_has_failed(
    within: float, back: float, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whole again in time passes. Later fails, and never does so too, besides being told as what went wrong."""
    world, judge = Away(back), Judge()
    discovery = SimpleNamespace(preferred=None)
    cluster: Any = SimpleNamespace(
        name="east",
        ceiling=Impact.DISRUPT,
        state=SimpleNamespace(made=True),
        client=SimpleNamespace(discovery=discovery),
        injected_faults=[],
    )
    wanted = experiment_spec(
        "delete",
        "delete",
        pods={"namespaces": ["shop"]},
        blastRadius="100%",
        recoverWithin=f"{within}s",
    )
    lock: Any = object()
    monkeypatch.setattr(state_recorder, "look", world.look)
    monkeypatch.setattr(state_recorder, "POLL_INTERVAL", 0.05)
    monkeypatch.setattr(
        pod_loss, "experiment", lambda *_: Experiment(cluster, wanted, world, within=lock)
    )  # type: ignore[arg-type]
    web = workload(replicas=2, selector={"matchLabels": {"app": "web"}})
    pod_loss.remove(
        cluster,
        judge,
        Inventory(workloads=[web], pods=pods(web, "a", "b")),
        TrialThreshold("", within, "a test"),
    )
    found = {f.subject: f for f in judge.findings}
    assert found["Deployment shop/web"].verdict is (Verdict.FAILED if back else Verdict.PASSED)
    assert judge.conclude()[0] is found["Deployment shop/web"].verdict
    assert message in (found["experiment delete"].seen if message else "")

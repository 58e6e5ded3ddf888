"""Services on a quiet day: which are probed, and what is made of the answers."""

from __future__ import annotations

from itertools import count
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Self

import pytest

from pytest_k8sha.checks.availability.disruptions import baseline
from pytest_k8sha.core.errors import ImpactRefused, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.traffic import Traffic, target
from pytest_k8sha.models.routes import service_frontends
from tests.unit.workload_sample import inventory, service, workload

if TYPE_CHECKING:
    from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
    from pytest_k8sha.models.workloads.model import Inventory

THRESHOLD = traffic_thresholds.DEFAULTS["calm"]
CLUSTER: Any = SimpleNamespace()


class Answered(Traffic):
    """Traffic that was sent already: of each front's requests, one in ``fails`` was answered with an error."""

    fails = 0
    requests = 200

    def __enter__(self) -> Self:
        self.probes = [(front, self._seen(front)) for front in self._frontends]
        return self

    def _seen(self, front: ServiceFrontend) -> Probe:
        probe = availability(target(front), objective=self._threshold.objective_text)
        outcomes = [
            RequestOutcome.ERROR if self.fails and k % self.fails == 1 else RequestOutcome.OK
            for k in range(self.requests)
        ]
        samples = [
            Sample(k, k / 20, k / 20, k / 20 + 0.01, outcome) for k, outcome in enumerate(outcomes)
        ]
        probe.samples = lambda: samples  # type: ignore[method-assign]
        return probe


def shop(*services: Any, path: str = "/") -> Inventory:
    web = workload("web")
    for one in services:
        one["metadata"]["annotations"] = {service_frontends.PATH: path} if path else {}
    return inventory(web, workload("resting", replicas=0), services=list(services))


def door(name: str = "web", app: str = "web", **spec: Any) -> dict[str, Any]:
    return service(name, app, clusterIP="10.96.0.7", **spec)


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("fails", "verdict"),
    [(0, Verdict.PASSED), (20, Verdict.PASSED), (3, Verdict.FAILED), (2, Verdict.FAILED)],
)
def test_nine_of_ten_requests_are_answered(
    fails: int, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One broken replica in two or three is found; one request in twenty is borne."""
    monkeypatch.setattr(Answered, "fails", fails)
    monkeypatch.setattr(baseline, "Traffic", Answered)
    judge = Judge()
    baseline.check_services(CLUSTER, shop(door()), {"calm": THRESHOLD}, judge)
    assert [(f.subject, f.verdict) for f in judge.findings] == [("Service shop/web", verdict)]


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("lost", "threshold"), [(1, "availability >= 99.9%"), (12, "availability >= 90%")]
)
def test_a_blip_at_first_is_no_verdict(
    lost: int, threshold: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Of the first 110 requests it is too many, and of all that there is time for it is not."""

    class Growing(Answered):
        def _seen(self, front: ServiceFrontend) -> Probe:
            probe, looks = super()._seen(front), count(1)
            ok = probe.samples()[0]
            many = [
                ok._replace(k=k, outcome=RequestOutcome.ERROR if k < lost else RequestOutcome.OK)
                for k in range(1200)
            ]
            probe.samples = lambda: many[: 110 * next(looks)]  # type: ignore[method-assign]
            return probe

    monkeypatch.setattr(baseline, "Traffic", Growing)
    judge = Judge()
    baseline.check_services(
        CLUSTER,
        shop(door()),
        {"calm": traffic_thresholds.TrialThreshold(threshold, 60.0, "a test")},
        judge,
    )
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings


@pytest.mark.parametrize(("requests", "enough"), [(499, False), (500, True)])
def test_a_higher_objective_takes_more_requests(
    requests: int, enough: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without an error among few, a replica in fifty may just not have had its turn."""
    monkeypatch.setattr(Answered, "requests", requests)
    threshold = traffic_thresholds.TrialThreshold("availability >= 99%", 60.0, "a test")
    with Answered(CLUSTER, service_frontends.fronts(shop(door())), threshold) as traffic:
        assert [baseline._has_enough_samples(probe) for _, probe in traffic.probes] == [enough]


@pytest.mark.usefixtures("fake_clock")
def test_too_few_answers_are_no_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    """A demand that takes a thousand requests is waited for, and then open."""
    monkeypatch.setattr(baseline, "Traffic", Answered)
    judge = Judge()
    baseline.check_services(
        CLUSTER,
        shop(door()),
        {"calm": traffic_thresholds.TrialThreshold("availability >= 99.9%", 60.0, "a test")},
        judge,
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "at least 1000 are needed" in judge.findings[0].seen


def test_connections_alone_show_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Where no probe or annotation says what can be asked by HTTP, more connections would not tell more, and none is
    waited for."""
    monkeypatch.setattr(baseline, "Traffic", Answered)
    judge = Judge()
    baseline.check_services(CLUSTER, shop(door(), path=""), {"calm": THRESHOLD}, judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert service_frontends.PATH in judge.findings[0].seen


def test_services_without_an_address_or_a_workload_are_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Without an address, a workload, or replicas that are wanted: none is a subject, and alone they pass nothing."""
    monkeypatch.setattr(baseline, "Traffic", Answered)
    left = [
        service("headless", clusterIP="None"),
        door("nobody", "nobody"),
        door("resting", "resting"),
    ]
    judge = Judge()
    baseline.check_services(CLUSTER, shop(*left), {"calm": THRESHOLD}, judge)
    assert {f.verdict for f in judge.findings} == {Verdict.NOT_EVALUATED}
    assert len(judge.findings) == len(left)
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    with pytest.raises(NotEvaluated, match="no Service"):
        baseline.check_services(CLUSTER, inventory(workload()), {"calm": THRESHOLD}, judge)


def test_all_pods_have_their_turn() -> None:
    """A Service that keeps this machine at one pod is asked by a twin that does not; any other one as it is."""
    [plain] = service_frontends.fronts(
        shop(door(type="NodePort", ports=[{"port": 80, "nodePort": 30080}]))
    )
    assert baseline.without_affinity(plain) is plain
    kept = door(
        sessionAffinity="ClientIP",
        sessionAffinityConfig={},
        ports=[{"port": 80, "nodePort": 30080}],
    )
    kept["status"] = {"loadBalancer": {"ingress": [{"ip": "9.9.9.9"}]}}
    [front] = service_frontends.fronts(shop(kept))
    free = baseline.without_affinity(front)
    assert str(free) == str(front)
    assert not any(key.startswith("sessionAffinity") for key in free.service["spec"])
    assert (free.service["status"], "nodePort" in free.entry) == ({}, False)


def test_below_the_ceiling_no_twin_is_made() -> None:
    """A Service that is reached from inside alone stays open, and its finding names the ceiling."""

    def refuse(*_: Any) -> None:
        raise ImpactRefused(
            "POST …/services has the impact disrupt, above the ceiling of east; it was not sent"
        )

    resource = SimpleNamespace(list=list, create=refuse)
    cluster: Any = SimpleNamespace(resource=lambda *_: resource)
    judge = Judge()
    baseline.check_services(cluster, shop(door()), {"calm": THRESHOLD}, judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "above the ceiling of east" in judge.findings[0].seen

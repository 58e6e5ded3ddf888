"""Services on a quiet day: which are probed, and what is made of the answers."""

from __future__ import annotations

from itertools import count
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.checks.availability.disruptions import baseline, services
from pytest_k8sha.checks.availability.disruptions.services import service_trial, target
from pytest_k8sha.core.errors import ImpactRefused, Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.trial import Trial
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.models.routes import service_frontends
from tests.unit.workload_sample import inventory, service, workload

if TYPE_CHECKING:
    from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
    from pytest_k8sha.models.workloads.model import Inventory

THRESHOLD = traffic_thresholds.DEFAULTS["calm"]
CLUSTER: Any = SimpleNamespace()


class Answered(Trial):
    """A trial whose requests were sent already: one in ``fails`` was answered with an error."""

    fails = 0
    requests = 200

    def __init__(self, _: Any, frontends: Any, threshold: Any, **__: Any) -> None:
        super().__init__()
        self._threshold = threshold
        self.clients = [(front, self._seen(front)) for front in frontends]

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
    monkeypatch.setattr(baseline, "service_trial", Answered)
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

    monkeypatch.setattr(baseline, "service_trial", Growing)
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
    with Answered(CLUSTER, service_frontends.fronts(shop(door())), threshold) as run:
        assert [baseline._has_enough_samples(probe) for _, probe in run.clients] == [enough]


@pytest.mark.usefixtures("fake_clock")
def test_too_few_answers_are_no_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    """A demand that takes a thousand requests is waited for, and then open."""
    monkeypatch.setattr(baseline, "service_trial", Answered)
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
    monkeypatch.setattr(baseline, "service_trial", Answered)
    judge = Judge()
    baseline.check_services(CLUSTER, shop(door(), path=""), {"calm": THRESHOLD}, judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert service_frontends.PATH in judge.findings[0].seen


def test_services_without_an_address_or_a_workload_are_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Without an address, a workload, or replicas that are wanted: none is a subject, and alone they pass nothing."""
    monkeypatch.setattr(baseline, "service_trial", Answered)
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


@pytest.mark.parametrize(
    ("affinity", "keeps_affinity", "has_node_port", "url", "copied_affinity"),
    [
        ("None", False, True, "http://balancer.test:80/", None),
        ("ClientIP", True, True, "http://balancer.test:80/", None),
        ("ClientIP", False, True, "http://node.test:31000/", "None"),
        ("ClientIP", True, False, "http://node.test:31000/", "ClientIP"),
    ],
)
def test_session_affinity_is_bypassed_only_on_request(
    affinity, keeps_affinity, has_node_port, url, copied_affinity, monkeypatch
):
    """The baseline must reach all pods, and the check of sessions must be pinned to one."""
    web = door(sessionAffinity=affinity, ports=[{"port": 80, "targetPort": 8080}])
    if has_node_port:
        web["spec"]["ports"][0]["nodePort"] = 30080
        web["status"] = {"loadBalancer": {"ingress": [{"hostname": "balancer.test"}]}}

    def refuse(_cluster, _nodes, requested):
        raise Inconclusive(requested.url)

    cluster = MagicMock()
    create = cluster.resource().create
    create.return_value = {"spec": {"ports": [{"nodePort": 31000}]}}
    monkeypatch.setattr(services, "node_address", lambda *arguments: ("node.test", arguments[-1]))
    monkeypatch.setattr(services, "with_route", refuse)
    frontends = service_frontends.fronts(shop(web))

    with service_trial(cluster, frontends, THRESHOLD, keeps_affinity=keeps_affinity) as run:
        [(_, requested_url)] = run.unreached

    copies = [call.args[0]["spec"].get("sessionAffinity", "None") for call in create.call_args_list]
    assert requested_url == url
    assert copies == ([copied_affinity] if copied_affinity else [])


def test_below_the_ceiling_no_service_is_created() -> None:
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

"""The standby class of a failover drill, and its comparison with the BIA."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import files, standby
from pytest_k8sha.experiments.failover.plan import FailoverMember
from tests.drill_files import drill_file
from tests.webhook import webhook

PASSED, FAILED, INCONCLUSIVE = Verdict.PASSED, Verdict.FAILED, Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("counts", "observed", "verdicts"),
    [
        ([(3, 3), (4, 2)], "hot", [PASSED, PASSED, PASSED, PASSED]),
        ([(3, 3), (1, 2)], "warm", [PASSED, PASSED, PASSED, FAILED]),
        ([(3, 3), (0, 2)], "cold", [PASSED, PASSED, FAILED, FAILED]),
        ([(3, 3), (0, 0)], "unknown", [Verdict.NOT_EVALUATED, PASSED, INCONCLUSIVE, INCONCLUSIVE]),
    ],
)
def test_the_weakest_service_decides(counts, observed, verdicts) -> None:
    observation = standby.by_endpoints(
        dict(zip(("shop/web", "shop/api"), counts, strict=True)), "east"
    )
    outcomes = [standby.judge("west", observation, declared) for declared in ("", *standby.CLASSES)]
    assert ({o.details["observed"] for o in outcomes}, [o.verdict for o in outcomes]) == (
        {observed},
        verdicts,
    )


def test_a_refused_request_does_not_show_a_cold_standby() -> None:
    with webhook() as hook:
        member = FailoverMember(priority=2, url=hook.url)
    assert standby.judge("west", standby._by_request(member), "warm").verdict is INCONCLUSIVE


def test_only_pods_that_serve_are_counted_once() -> None:
    def endpoint(pod, address, **conditions):
        return {"addresses": [address], "targetRef": {"name": pod}, "conditions": conditions}

    ipv4 = [
        endpoint("a", "10.0.0.1", ready=True),
        endpoint("published", "10.0.0.2", ready=True, serving=False),
        endpoint("terminating", "10.0.0.3", ready=False, serving=True, terminating=True),
        {"addresses": ["10.0.0.4"]},
    ]
    slices = [
        {"endpoints": ipv4},
        {"endpoints": [endpoint("a", "fd00::1", ready=True)]},
        {"endpoints": None},
    ]
    assert standby.serving_endpoints(slices) == 2


@pytest.mark.parametrize(
    "value",
    [
        "{services: web, primary: east, cluster: west}",
        "{services: shop/web, primary: east, cluster: east}",
        "{services: shop/web, primary: east, cluster: north}",
        "{services: shop/web}",
    ],
)
def test_an_invalid_standby_is_reported_with_its_line(tmp_path, value) -> None:
    body = f"standby: {value}\nclusters: {{east: {{}}, west: {{}}}}\nsteps: [{{name: a, command: 'true'}}]"
    with pytest.raises(FileProblems) as raised:
        files.load(drill_file(tmp_path, body))
    assert [(problem.line, problem.field.split(".")[0]) for problem in raised.value.problems] == [
        (3, "standby")
    ]

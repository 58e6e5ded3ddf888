"""What one look at a fleet says of each promise: the limits, and what was not seen."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from pytest_k8sha import Judge
from pytest_k8sha.checks.failover import fleet, fleet_versions
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.overview import IMBALANCE, SLOW, SOON, Overview
from pytest_k8sha.results.findings import match, offenders
from pytest_k8sha.results.problems import problems
from tests.unit.results.test_model import result
from tests.unit.results.test_teams import model_of

ALL: list[Callable[[Overview, Judge], None]] = [
    fleet.check_latency,
    fleet.check_health,
    fleet.check_nodes,
    fleet.check_credentials,
    fleet.check_permissions,
    fleet.check_load_balancers,
    fleet.check_balance,
    fleet_versions.check_versions,
    fleet_versions.check_kubelets,
    fleet.check_identity,
]


def make_status(name: str, **values: Any) -> ClusterStatus:
    base: dict[str, Any] = {
        "uid": f"uid-{name}",
        "version": "v1.36.3",
        "latency": (0.01, 0.02, 0.03),
        "nodes": {"n1": True},
        "kubelets": {"v1.36.3": 1},
        "credentials_expiry": clock.epoch() + 2 * SOON,
        "credentials": "token",
        "rights": {"list pods": True},
        "balancers": 1,
        "share": {"cpu": 0.4, "memory": 0.4},
    }
    return ClusterStatus(name, **{**base, **values})


def verdict(judged: Callable[[Overview, Judge], None], *statuses: ClusterStatus) -> Verdict:
    judge = Judge(rule="r", remedy="m")
    try:
        judged(Overview(list(statuses)), judge)
    except Inconclusive as error:
        return judge.conclude(error)[0]
    return judge.conclude()[0]


@pytest.mark.parametrize("judged", [fleet.check_reachable, *ALL])
def test_two_good_clusters_keep_every_promise(judged: Callable[[Overview, Judge], None]) -> None:
    """The control: what is well is passed."""
    assert verdict(judged, make_status("east"), make_status("west")) is Verdict.PASSED


def test_a_fleet_of_one_has_its_first_page() -> None:
    """Its rights are told as well, though there is nothing to compare them with."""
    judge = Judge(rule="r", remedy="m")
    fleet.check_reachable(Overview([make_status("east")]), judge)
    assert judge.tables["fleet"][0]["cluster"] == "east"
    assert judge.tables["rights"] == [{"cluster": "east", "pods": "all"}]


@pytest.mark.parametrize("judged", ALL)
def test_a_cluster_that_was_not_seen_passes_nothing(
    judged: Callable[[Overview, Judge], None],
) -> None:
    """A cluster that says nothing leaves every promise but the first open, and is never a pass. A promise of
    two clusters applies also when one of them is silent."""
    dead = ClusterStatus("dead", failure="refused")
    assert verdict(judged, make_status("east"), make_status("west"), dead) is Verdict.INCONCLUSIVE
    assert verdict(judged, make_status("east"), dead) is Verdict.INCONCLUSIVE
    assert verdict(fleet.check_reachable, make_status("east"), dead) is Verdict.FAILED


@pytest.mark.parametrize("judged", [fleet.check_reachable, *ALL])
def test_a_fleet_of_nothing_passes_nothing(judged: Callable[[Overview, Judge], None]) -> None:
    """Zero subjects never pass."""
    assert verdict(judged) is not Verdict.PASSED


@pytest.mark.parametrize(
    ("judged", "values"),
    [
        (fleet.check_latency, {"latency": (SLOW * 1.01,) * 3}),
        (fleet.check_nodes, {"nodes": {"n1": True, "n2": False}}),
        (fleet.check_credentials, {"credentials_expiry": 1.0}),
        (fleet.check_permissions, {"rights": {"list pods": False}}),
        (fleet.check_load_balancers, {"pending_balancers": ("shop/web",)}),
        (fleet.check_balance, {"share": {"cpu": 0.41 + IMBALANCE, "memory": 0.4}}),
        (fleet_versions.check_versions, {"emulates": "v1.34"}),
        (fleet_versions.check_kubelets, {"kubelets": {"v1.32.9": 1}}),
        (fleet_versions.check_kubelets, {"kubelets": {"v1.37.0": 1, "": 1}}),
        (fleet.check_identity, {"uid": "uid-east"}),
        (fleet.check_health, {"failing": ("readyz: etcd",)}),
    ],
)
def test_each_breach_fails(
    judged: Callable[[Overview, Judge], None], values: dict[str, Any]
) -> None:
    """What lies just past its limit is failed."""
    assert verdict(judged, make_status("east"), make_status("west", **values)) is Verdict.FAILED


@pytest.mark.parametrize(
    ("judged", "part"),
    [
        (fleet.check_latency, "version and latency"),
        (fleet.check_health, "health"),
        (fleet.check_nodes, "nodes and resources"),
        (fleet.check_permissions, "rights"),
        (fleet.check_load_balancers, "load balancers"),
        (fleet.check_identity, "identity"),
    ],
)
def test_what_may_not_be_read_is_open(judged: Callable[[Overview, Judge], None], part: str) -> None:
    """A refused read is neither well nor a breach."""
    assert (
        verdict(
            judged,
            make_status("east"),
            make_status("south"),
            make_status("west", unread={part: "403"}),
        )
        is Verdict.INCONCLUSIVE
    )


@pytest.mark.parametrize(
    ("judged", "values"),
    [
        (fleet_versions.check_versions, {"version": "unknown"}),
        (fleet_versions.check_kubelets, {"version": "unknown"}),
        (fleet_versions.check_kubelets, {"kubelets": {"v1.36.3": 2, "": 1}}),
        (fleet.check_balance, {"share": {"cpu": 0.4}}),
    ],
)
def test_a_cluster_that_tells_nothing_is_open(
    judged: Callable[[Overview, Judge], None], values: dict[str, Any]
) -> None:
    """The others are compared, which says nothing of it."""
    assert (
        verdict(judged, make_status("east"), make_status("south"), make_status("west", **values))
        is Verdict.INCONCLUSIVE
    )


@pytest.mark.parametrize(
    ("judged", "part", "values"),
    [
        (fleet.check_health, "health", {"failing": ("readyz: etcd",)}),
        (fleet.check_nodes, "nodes and resources", {"nodes": {"n1": False}}),
        (fleet_versions.check_kubelets, "nodes and resources", {"kubelets": {"v1.37.0": 1}}),
    ],
)
def test_what_is_known_to_be_wrong_is_not_open(
    judged: Callable[[Overview, Judge], None], part: str, values: dict[str, Any]
) -> None:
    """The rest of that part may not be read, which excuses nothing."""
    assert (
        verdict(judged, make_status("east"), make_status("west", unread={part: "403"}, **values))
        is Verdict.FAILED
    )
    assert (
        verdict(judged, make_status("east"), make_status("west", unread={part: "403"}))
        is Verdict.INCONCLUSIVE
    )


def test_each_service_without_an_address_is_a_problem_of_its_team() -> None:
    """An earlier finding that listed both Services covers each."""
    judge = Judge()
    fleet.check_load_balancers(
        Overview([make_status("east", balancers=3, pending_balancers=("lake/api", "pay/web"))]),
        judge,
    )
    findings = [finding.as_dict() for finding in judge.findings]
    model = model_of(result("failed", "FLT-LBS-001", findings=findings))
    assert [(p.object, p.team) for p in problems(model)] == [
        ("Service lake/api", "analysts"),
        ("Service pay/web", "payments"),
    ]
    both = {
        "subject": "cluster east",
        "verdict": "failed",
        "seen": "",
        "code": "load-balancer-pending:lake/api,pay/web",
    }
    assert (
        len(
            match(
                offenders(model),
                offenders(model_of(result("failed", "FLT-LBS-001", findings=[both]))),
            )
        )
        == 2
    )


@pytest.mark.parametrize(
    ("failing", "component"),
    [
        (("kube-scheduler: no leader",), "kube-scheduler"),
        (("deployment coredns: 0 of 2 ready",), "coredns"),
        (("readyz: etcd", "kube-scheduler: no leader"), "etcd"),
    ],
)
def test_the_remedy_is_about_the_first_component_that_fails(
    failing: tuple[str, ...], component: str
) -> None:
    """``/readyz`` passes while the scheduler or a system workload is down, so it shows nothing about them."""
    judge = Judge(rule="r", remedy="m")

    fleet.check_health(Overview([make_status("east", failing=failing)]), judge)

    (finding,) = judge.findings
    named = [name for name in ("kube-scheduler", "coredns", "etcd") if name in finding.remedy]
    assert named == [component]
    assert ("/readyz" in finding.remedy) is (component == "etcd")


@pytest.mark.parametrize("name", ["etcd-readiness", "poststarthook/rbac/bootstrap-roles"])
def test_a_failed_check_of_the_api_server_is_requested_alone(name: str) -> None:
    """Only the path of a single check responds with the reason."""
    judge = Judge(rule="r", remedy="m")

    fleet.check_health(Overview([make_status("east", failing=(f"readyz: {name}",))]), judge)

    assert f"`kubectl get --raw /readyz/{name}`" in judge.findings[0].remedy

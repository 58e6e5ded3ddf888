"""What fails on OpenShift is reported once, and what is normal there is no problem."""

import pytest

from pytest_k8sha.checks.availability import cluster_state, unhealthy_objects
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.prometheus import checks as prometheus
from tests.unit.models.diagnosis.test_health import conditions, make, problems_of, state_of
from tests.unit.models.diagnosis.test_health_statuses import summary
from tests.unit.systems.platforms.sample import cluster_of

OLM = "operators.coreos.com/v1alpha1"


@pytest.fixture
def problems(monkeypatch):
    def of(*objects):
        monkeypatch.setattr(cluster_state, "read", lambda *_: state_of(*objects))
        judge = Judge()
        unhealthy_objects.check_status(None, [], judge)

        failed = [finding for finding in judge.findings if finding.is_failed]
        return (
            [problem for problem in problems_of(failed) if not problem.suggestion] if failed else []
        )

    return of


def failed_operator(name):
    labels = {f"operators.coreos.com/{name}.shop": ""}
    csv = summary(f"{OLM}/ClusterServiceVersion", name, labels=labels, status={"phase": "Failed"})
    copied = {"phase": "Failed", "reason": "Copied"}
    return [
        csv,
        summary(f"{OLM}/ClusterServiceVersion", name, namespace="billing", status=copied),
        summary(
            f"{OLM}/Subscription", name, labels=labels, status=conditions("InstallPlanFailed/True")
        ),
        make("apps/v1/Deployment", name, owner=csv, status=conditions("Available/False")),
    ]


def config(kind, text, **fields):
    return summary(
        f"config.openshift.io/v1/{kind}", namespace="", status=conditions(text, **fields)
    )


def test_a_failed_operator_is_one_problem_without_its_copies(problems):
    (problem,) = problems(*failed_operator("cache"))

    assert {str(finding.object) for finding in problem.findings} == {
        "ClusterServiceVersion shop/cache",
        "Deployment shop/cache",
        "Subscription shop/cache",
    }


def test_the_remedy_for_a_failed_installation_leads_to_the_install_plan(problems):
    status = conditions("InstallPlanFailed/True") | {"state": "UpgradePending"}

    (problem,) = problems(summary(f"{OLM}/Subscription", status=status))

    (finding,) = problem.findings
    assert "kubectl describe installplans.operators.coreos.com --namespace=shop" in finding.remedy
    assert "delete that InstallPlan" in finding.remedy, "the phase Failed is final"


def test_two_failed_operators_are_two_problems(problems):
    assert len(problems(*failed_operator("cache"), *failed_operator("queue"))) == 2


def test_a_refused_route_and_an_unreachable_catalog_are_problems(problems):
    refusal = {"routerName": "default", **conditions("Admitted/False/HostAlreadyClaimed")}
    route = summary("route.openshift.io/v1/Route", status={"ingress": [refusal]})
    connection = {"lastObservedState": "TRANSIENT_FAILURE"}
    catalog = summary(f"{OLM}/CatalogSource", status={"connectionState": connection})

    assert {problem.ref.kind for problem in problems(route, catalog)} == {"Route", "CatalogSource"}


def test_a_blocked_upgrade_is_one_problem_of_its_cluster_operator(problems):
    blocked = "Available/True Upgradeable/False/Blocked"

    (problem,) = problems(config("ClusterOperator", blocked), config("ClusterVersion", blocked))

    assert (problem.cause, problem.ref.kind) == ("upgrade-blocked", "ClusterOperator")


def test_an_upgrade_that_is_blocked_for_a_moment_is_no_problem(problems):
    assert problems(config("ClusterOperator", "Available/True Upgradeable/False", age=60)) == []


@pytest.mark.parametrize(("failing", "count"), [("False", 0), ("True", 1)])
def test_a_disconnected_cluster_is_broken_only_if_something_else_fails(problems, failing, count):
    version = config("ClusterVersion", f"RetrievedUpdates/False/RemoteFailed Failing/{failing}")

    assert len(problems(version)) == count


@pytest.mark.parametrize(
    ("name", "ready", "codes"),
    [
        ("prometheus-k8s", 2, []),
        ("prometheus-k8s", 0, ["not-available"]),
        ("prometheus-other", 2, ["no-status"]),
    ],
)
def test_a_prometheus_without_conditions_is_judged_by_its_stateful_set(name, ready, codes):
    server = make("monitoring.coreos.com/v1/Prometheus", "k8s")
    stateful_set = make(
        "apps/v1/StatefulSet", name, spec={"replicas": 2}, status={"readyReplicas": ready}
    )
    judge = Judge()

    prometheus.check_servers(cluster_of(server, stateful_set), [], judge)

    assert [finding.code for finding in judge.findings if not finding.is_passed] == codes

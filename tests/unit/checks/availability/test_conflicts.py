"""Objects that lead nowhere, or are in each other's way."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.availability.workloads import conflicts
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.models.routes.ingresses import ingress_backends
from tests.unit.workload_sample import inventory, service, thing, verdicts, workload


def ingress(name: str, /, **port: Any) -> dict[str, Any]:
    path = {"path": "/", "backend": {"service": {"name": name, "port": port}}}
    return thing("Ingress", rules=[{"host": "shop.example", "http": {"paths": [path]}}])


@pytest.mark.parametrize(
    ("backend", "verdict"),
    [
        (ingress("web", number=80), Verdict.PASSED),
        (ingress("web", name="http"), Verdict.PASSED),
        (ingress("wbe", number=80), Verdict.FAILED),
        (ingress("web", number=8080), Verdict.FAILED),
        (ingress("web", name="https"), Verdict.FAILED),
        (
            thing("Ingress", defaultBackend={"service": {"name": "gone", "port": {"number": 80}}}),
            Verdict.FAILED,
        ),
        (
            thing(
                "Ingress", defaultBackend={"resource": {"kind": "StorageBucket", "name": "pages"}}
            ),
            Verdict.PASSED,
        ),
    ],
)
def test_an_ingress_leads_somewhere(backend: dict[str, Any], verdict: Verdict) -> None:
    """To a Service of its namespace and one of its ports, by number or name; another kind of backend is its own
    controller's."""
    front = service(ports=[{"name": "http", "port": 80}])
    (result,) = ingress_backends(inventory(services=[front], ingresses=[backend]))
    assert result.verdict is verdict


@pytest.mark.parametrize(
    ("first", "second"),
    [(("gone", 80), ("backend", 80)), (("web", 81), ("web", 82)), (("gone", 80), ("web", 81))],
)
def test_a_second_broken_backend_is_a_new_finding(
    first: tuple[str, int], second: tuple[str, int]
) -> None:
    """The code changes, and no longer matches the text that an earlier release stored for the first backend."""

    def check(*backends: tuple[str, int]) -> Any:
        paths = [
            {"backend": {"service": {"name": name, "port": {"number": port}}}}
            for name, port in backends
        ]
        ingresses = [thing("Ingress", rules=[{"http": {"paths": paths}}])]
        (result,) = ingress_backends(
            inventory(services=[service(ports=[{"port": 80}])], ingresses=ingresses)
        )
        return result

    one, both = check(first), check(first, second)
    assert one.code != both.code == check(second, first).code
    stored = {
        "gone": "its backend Service gone does not exist, so requests are answered with 503",
        "web": "its backend Service web has no port 81",
    }[first[0]]
    assert finding_texts.has_code(one.subject, stored, one.code)
    assert not finding_texts.has_code(one.subject, stored, both.code)


def test_each_backend_of_an_ingress_is_judged() -> None:
    """Two paths to one Service by different ports are two backends; the result names the field of the wrong one."""
    paths = [
        {"backend": {"service": {"name": "web", "port": {"number": port}}}}
        for port in (80, 8080, 80)
    ]
    served = inventory(
        services=[service(ports=[{"port": 80}])],
        ingresses=[thing("Ingress", rules=[{"http": {"paths": paths}}])],
    )
    (result,) = ingress_backends(served)
    assert result.code == "missing-backend-port:web:8080"
    assert result.location.field == "spec.rules[0].http.paths[1].backend.service"


def test_without_an_ingress_nothing_is_judged() -> None:
    """No subject is no pass."""
    with pytest.raises(NotEvaluated):
        list(ingress_backends(inventory()))


def test_two_workloads_with_one_selector_are_named() -> None:
    """Both, and no other: a canary has a label of its own in its selector."""

    def selecting(name: str, labels: dict[str, str], **selector: str) -> Any:
        return workload(name, labels=labels, selector={"matchLabels": selector})

    results = list(
        conflicts.shared_selectors(
            inventory(
                selecting("web", {"app": "web"}, app="web"),
                selecting("beta", {"app": "web", "track": "beta"}, app="web"),
                selecting("stable", {"app": "shop", "track": "stable"}, app="shop", track="stable"),
                selecting("canary", {"app": "shop", "track": "canary"}, app="shop", track="canary"),
            )
        )
    )
    assert verdicts(results) == {
        "Deployment shop/web": Verdict.FAILED,
        "Deployment shop/beta": Verdict.FAILED,
        "Deployment shop/stable": Verdict.PASSED,
        "Deployment shop/canary": Verdict.PASSED,
    }
    assert "Deployment shop/beta" in results[0].seen


@pytest.mark.parametrize(
    ("paused", "updated", "verdict"),
    [(True, 1, Verdict.FAILED), (True, 3, Verdict.PASSED), (False, 1, Verdict.PASSED)],
)
def test_a_rollout_is_not_left_half_way(paused: bool, updated: int, verdict: Verdict) -> None:
    """A Deployment that is paused with all of its replicas up to date serves one version."""
    web = workload(paused=paused)
    web.obj["status"] = {"updatedReplicas": updated}
    assert [result.verdict for result in conflicts.paused_rollouts(inventory(web))] == [verdict]


def test_an_external_name_needs_no_ports() -> None:
    """The number in the backend is a port of the external host."""
    front = service(type="ExternalName", ports=[])
    (result,) = ingress_backends(
        inventory(services=[front], ingresses=[ingress("web", number=443)])
    )
    assert result.is_passed

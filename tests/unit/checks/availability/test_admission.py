"""Which write comes before a webhook, and what an API server's count says of it."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.checks.availability.control_plane.admission import Write, requests_to, write_for
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.experiments.probes.clients.apicalls import filled
from pytest_k8sha.experiments.probes.target import NONCE
from pytest_k8sha.models.admission.webhooks import Hook
from tests.unit.workload_sample import pods, service, thing, workload

ALL = frozenset({"list", "patch", "create"})
KINDS = [
    Kind("", "v1", "Pod", "pods", True, ALL),
    Kind("", "v1", "ConfigMap", "configmaps", True, ALL),
    Kind("", "v1", "Secret", "secrets", True, ALL),
    Kind("", "v1", "Namespace", "namespaces", False, ALL),
]
SPACES = {name: {"metadata": {"name": name, "labels": {"team": name}}} for name in ("shop", "bank")}
PODS = pods(workload(), "node-0")


def hook(resource: str, operation: str, name: str = "a", **webhook: Any) -> Hook:
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": [operation],
        "resources": [resource],
    }
    return Hook(
        name,
        {"name": f"{name}.example.com", "rules": [rule], **webhook},
        (),
        SPACES["shop"],
        service(),
    )


def written(one: Hook) -> Write | None:
    there = {
        "Pod": PODS,
        "ConfigMap": [thing("ConfigMap", "prices")],
        "Secret": [thing("Secret", "key")],
        "Namespace": list(SPACES.values()),
    }
    return write_for(one, KINDS, SPACES, lambda kind: there[kind.kind])


def test_what_is_there_is_changed() -> None:
    """An object that the rules, its namespace and its labels fit; a ConfigMap where all will do; none with an owner."""
    for resource in ("configmaps", "*", "*/*"):
        found = written(hook(resource, "UPDATE"))
        assert found is not None
        assert (found.method, found.path) == ("PATCH", "/api/v1/namespaces/shop/configmaps/prices")
    assert written(hook("pods", "UPDATE")) is None
    assert (
        written(hook("configmaps", "UPDATE", objectSelector={"matchLabels": {"judged": "yes"}}))
        is None
    )
    assert (
        written(hook("configmaps", "UPDATE", namespaceSelector={"matchLabels": {"team": "bank"}}))
        is None
    )


def test_what_judges_new_objects_gets_a_copy() -> None:
    """Without what belongs to the first one alone; a Secret is not copied."""
    found = written(hook("pods", "CREATE"))
    assert found is not None
    assert (found.method, found.path) == ("POST", "/api/v1/namespaces/shop/pods")
    made = filled(found.body, "abc")
    assert made["metadata"] == {"name": "k8sha-abc", "namespace": "shop", "labels": {"app": "web"}}
    assert (made["kind"], made["spec"]) == ("Pod", {})
    assert NONCE not in str(made)
    assert written(hook("secrets", "CREATE")) is None
    assert written(hook("pods", "DELETE")) is None


def test_requests_are_counted_by_webhook_and_server() -> None:
    """All operations and answers of one webhook, and of no other; two API servers are told apart."""
    counter = "apiserver_admission_webhook_request_total"
    metrics = f"""# TYPE {counter} counter
{counter}{{code="200",name="a.example.com",operation="CREATE",rejected="false",type="validating"}} 3
{counter}{{code="500",name="a.example.com",operation="UPDATE",rejected="true",type="validating"}} 2
{counter}{{code="200",name="b.example.com",operation="CREATE",rejected="false",type="validating"}} 7
process_start_time_seconds 1.7e+09
"""
    assert requests_to(hook("pods", "CREATE"), metrics) == ("1.7e+09", 5.0)
    assert requests_to(hook("pods", "CREATE", "c"), metrics) == ("1.7e+09", 0.0)

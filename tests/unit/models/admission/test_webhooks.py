"""Admission webhooks that fail closed: which pods answer for them, and whether they wait for themselves."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.admission.webhooks import Hook, judged, read
from tests.unit.workload_sample import pods, service, workload

WEB = workload()


def hook(*places: str, home: dict[str, str] | None = None, **webhook: Any) -> Hook:
    """A webhook that pods on the given nodes answer for."""
    space = {"metadata": {"name": "shop", "labels": home or {}}}
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    body = {"name": "pods.example.com", "rules": [rule], **webhook}
    return Hook("gate", body, tuple(pods(WEB, *places)), space, service())


def verdicts(one: Hook) -> list[Verdict]:
    return [seen.verdict for seen in judged([one])]


def test_two_pods_on_two_nodes_answer() -> None:
    """Two pods on one node are lost with it; the default of failurePolicy is to fail."""
    elsewhere = {"namespaceSelector": {"matchLabels": {"judged": "yes"}}}
    assert verdicts(hook("node-0", "node-1", **elsewhere)) == [Verdict.PASSED, Verdict.PASSED]
    assert verdicts(hook("node-0", "node-0", **elsewhere)) == [Verdict.FAILED, Verdict.PASSED]
    assert verdicts(hook(**elsewhere)) == [Verdict.FAILED, Verdict.PASSED]


def test_one_that_fails_open_is_no_subject() -> None:
    """No request waits for it."""
    assert verdicts(hook(failurePolicy="Ignore")) == [Verdict.NOT_EVALUATED]


def test_a_webhook_may_shut_itself_out() -> None:
    """By rule, namespace and object: only one that a new pod of its own comes before does."""
    two = ("node-0", "node-1")
    assert verdicts(hook(*two)) == [Verdict.PASSED, Verdict.FAILED]
    assert (
        verdicts(
            hook(*two, rules=[{"apiGroups": ["apps"], "resources": ["*"], "operations": ["*"]}])
        )
        == [Verdict.PASSED] * 2
    )
    assert (
        verdicts(
            hook(*two, rules=[{"apiGroups": ["*"], "resources": ["*/*"], "operations": ["*"]}])
        )[1]
        is Verdict.FAILED
    )
    named = {
        "matchExpressions": [
            {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["shop"]}
        ]
    }
    assert verdicts(hook(*two, namespaceSelector=named)) == [Verdict.PASSED, Verdict.PASSED]
    assert verdicts(hook(*two, objectSelector={"matchLabels": {"app": "other"}})) == [
        Verdict.PASSED,
        Verdict.PASSED,
    ]
    assert verdicts(hook(*two, objectSelector={"matchLabels": {"app": "web"}})) == [
        Verdict.PASSED,
        Verdict.FAILED,
    ]


def test_one_webhook_may_keep_the_pods_of_another_out() -> None:
    """By the namespace where the other one is at home."""
    own = {"namespaceSelector": {"matchLabels": {"team": "gate"}}}
    gate, other = (
        hook("node-0", home={"team": "gate"}, **own),
        hook("node-0", home={"team": "web"}, **own),
    )
    assert gate.judges_pods_of(gate)
    assert other.judges_pods_of(gate)
    assert not gate.judges_pods_of(other)


def test_webhooks_of_a_provider_are_its_own_matter() -> None:
    """Such as that of Managed Service for Prometheus, with one replica; it is judged where its namespace is named."""
    service_reference = {"namespace": "gmp-system", "name": "gmp-operator"}
    webhook = {"name": "validate.example.com", "clientConfig": {"service": service_reference}}
    configuration = {"metadata": {"name": "gmp-operator"}, "webhooks": [webhook]}

    def look(_: str, kind: str) -> list[dict[str, Any]]:
        return [configuration] if kind == "ValidatingWebhookConfiguration" else []

    cluster: Any = SimpleNamespace(snapshot=SimpleNamespace(list=look))
    with pytest.raises(NotEvaluated):
        read(cluster)
    assert [found.place for found in read(cluster, ["gmp-system"])] == [
        "Service gmp-system/gmp-operator"
    ]


def test_one_pod_is_counted_in_the_singular() -> None:
    replicas, _ = judged([hook("node-0")])
    assert replicas.seen.endswith("1 ready pod on 1 node")

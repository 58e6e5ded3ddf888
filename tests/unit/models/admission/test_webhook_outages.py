"""Webhook configurations that reject requests or keep a cluster from recovering, and those that only look so."""

from __future__ import annotations

import base64
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.control_plane import webhook_configuration
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.admission import match_conditions
from pytest_k8sha.models.admission.match_conditions import Partial

CA = base64.b64encode(Authority.create("webhooks").pair.cert.encode()).decode()


def webhook(
    name: str, *namespaces: str, resource: str = "pods", group: str = "", **more: Any
) -> Object:
    """A webhook that Service NAME/NAME serves, for a resource in the given namespaces or in all."""
    rule = {
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": ["*"],
        "resources": [resource],
    }
    service = {"namespace": name, "name": name, **more.pop("service", {})}
    selector = (
        [{"key": NAMESPACE_NAME, "operator": "In", "values": namespaces}] if namespaces else []
    )
    return {
        "name": name,
        "rules": [rule],
        "clientConfig": {"service": service, "caBundle": more.pop("ca", CA)},
        "namespaceSelector": {"matchExpressions": selector},
        **more,
    }


def pod(namespace: str, node: str, owner: str = "ReplicaSet") -> Object:
    owners = [{"kind": owner, "name": namespace, "uid": namespace, "controller": True}]
    meta = {
        "name": node,
        "namespace": namespace,
        "labels": {"app": namespace},
        "ownerReferences": owners,
    }
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return {
        "metadata": meta,
        "spec": {
            "nodeName": node,
            "containers": [],
            "initContainers": [
                {"name": "setup", "ports": [{"name": "setup", "containerPort": 9443}]}
            ],
            "volumes": [{"secret": {}}],
        },
        "status": status,
    }


def findings(
    *hooks: Object, namespaces: tuple[str, ...] = (), owner: str = "ReplicaSet", **spec: Any
) -> list[str]:
    """``WEBHOOK CODE`` for each failed result, with ``?`` as the code of an inconclusive one."""
    names = [hook["name"] for hook in hooks]
    objects = {
        "MutatingWebhookConfiguration": [
            {"metadata": {"name": hook["name"]}, "webhooks": [hook]} for hook in hooks
        ],
        "Service": [
            {
                "metadata": {"namespace": n, "name": n},
                "spec": {"selector": {"app": n}, "ports": [{"port": 443}], **spec},
            }
            for n in names
        ],
        "Pod": [pod(n, node, owner) for n in (*names, "shop", "kube-system") for node in "12"],
        "Node": [{"metadata": {"name": "1"}}],
    }
    cluster: Any = SimpleNamespace(
        snapshot=SimpleNamespace(list=lambda _, kind, *__: objects.get(kind, []))
    )
    results = [
        result
        for result in webhook_configuration.results(cluster, namespaces)
        if result.is_failed or result.is_inconclusive
    ]
    return [
        f"{result.subject.split()[1].partition('/')[0]} {result.code or '?'}" for result in results
    ]


def conditions(expression: str) -> list[Object]:
    return [{"name": "only", "expression": expression}]


@pytest.mark.parametrize("owner", ["ReplicaSet", "StatefulSet", "StrimziPodSet"])
def test_a_cycle_of_any_length_is_found(owner: str) -> None:
    """Whatever owns the pods. A webhook that only leads into the cycle is not part of it."""
    hooks = [webhook("a", "b"), webhook("b", "c"), webhook("c", "a"), webhook("d", "a")]
    assert findings(*hooks, owner=owner) == [f"{name} dependency-cycle" for name in "abc"]
    assert findings(*hooks, namespaces=("b",)) == ["b dependency-cycle"]


def test_a_chain_is_not_a_cycle() -> None:
    """One webhook that fails open, or excludes the next one's pods, lets all of them start."""
    assert findings(webhook("a", "b"), webhook("b", "shop")) == []
    assert findings(webhook("a", "b"), webhook("b", "a", failurePolicy="Ignore")) == []
    assert (
        findings(
            webhook("a", "b"), webhook("b", "a", objectSelector={"matchLabels": {"inject": "yes"}})
        )
        == []
    )
    assert findings(
        webhook("a", "b"), webhook("b", "a", matchConditions=conditions("size(object) > 1"))
    ) == ["b ?"]


OUTSIDE_SYSTEM = conditions("!(request.namespace in ['a', 'kube-system'])")
NOT_KUBELETS = conditions("!('system:nodes' in request.userInfo.groups)")


@pytest.mark.parametrize(
    ("hook", "codes"),
    [
        (webhook("a", "shop"), ""),
        (webhook("a", "shop", service={"name": "gone"}), "missing-service"),
        (webhook("a", "shop", service={"name": "gone"}, failurePolicy="Ignore"), ""),
        (webhook("a", "shop", service={"name": "gone"}, rules=[]), ""),
        (webhook("a", "shop", service={"port": 9443}), "missing-port"),
        (webhook("a", "shop", ca=""), "empty-ca-bundle"),
        (webhook("a", "shop", ca="Cg=="), "malformed-ca-bundle"),
        (webhook("a"), "blocks-own-pods blocks-system-pods"),
        (webhook("a", matchConditions=OUTSIDE_SYSTEM), ""),
        (
            webhook(
                "a", "a", matchConditions=conditions("authorizer.path('/').check('get').allowed()")
            ),
            "?",
        ),
        (
            webhook("a", resource="*", group="*"),
            "blocks-own-pods blocks-system-pods blocks-leases blocks-nodes",
        ),
        (webhook("a", "shop", resource="*", group="*"), "blocks-nodes"),
        (webhook("a", resource="*", group="example.com"), ""),
        (webhook("a", "a", resource="pods/binding"), "blocks-own-pods"),
        (webhook("a", resource="pods/eviction"), ""),
        (webhook("a", resource="secrets"), "blocks-own-pods"),
        (webhook("a", "shop", resource="secrets"), ""),
        (webhook("a", "a", resource="replicasets", group="apps"), "blocks-own-pods"),
        (webhook("a", resource="nodes/status"), "blocks-nodes"),
        (webhook("a", resource="nodes/status", matchConditions=NOT_KUBELETS), ""),
        (webhook("a", resource="*", group="*", failurePolicy="Ignore", timeoutSeconds=3), ""),
        (
            webhook("a", resource="*", group="*", failurePolicy="Ignore"),
            "timeout-exceeds-lease-deadline",
        ),
    ],
)
def test_each_fault_of_a_configuration_has_its_code(hook: Object, codes: str) -> None:
    """And the configurations that differ from it only in the fault have no finding."""
    assert findings(hook) == [f"a {code}" for code in codes.split()]


def test_an_expired_ca_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    """No serving certificate can be verified with it."""
    later = clock.wall() + timedelta(days=365 * 50)
    monkeypatch.setattr(clock, "wall", lambda: later)
    assert findings(webhook("a", "shop")) == ["a expired-ca-bundle"]


def test_a_service_needs_endpoints_but_not_pods() -> None:
    """An ExternalName Service has neither, and works."""
    assert findings(webhook("a", "shop"), selector=None) == ["a no-ready-endpoints"]
    assert findings(webhook("a", "shop"), ports=[{"port": 443, "targetPort": "tls"}]) == [
        "a missing-target-port"
    ]
    assert findings(webhook("a", ca=""), selector=None, type="ExternalName") == []


def test_timeouts_add_up_only_for_one_request() -> None:
    """Webhooks that fail open still fail a request that they delay beyond its deadline."""
    first = webhook("a", "shop", failurePolicy="Ignore", timeoutSeconds=30)
    assert findings(first, webhook("b", "shop", failurePolicy="Ignore")) == [
        "a timeouts-exceed-request-deadline"
    ]
    assert findings(first, webhook("b", "a", failurePolicy="Ignore")) == []


@pytest.mark.parametrize(
    ("expression", "result"),
    [
        ("!has(object.labels) || !('skip' in object.labels)", True),
        ("object.labels['app'] == 'a && !b'\n&& true", True),
        ("object.labels.exists(key, key.startsWith('ap'))", True),
        ("has(object.status)", None),
        ("has(object.status) && false", False),
        ("has(object.status) || true", True),
        ("object.labels.missing == 'x'", None),
        ("true ? false : true", None),
        ("(" * 1000 + "true" + ")" * 1000, None),
    ],
)
def test_what_is_not_known_stays_unknown(expression: str, result: bool | None) -> None:
    """Unless the other operand decides, as in CEL."""
    assert (
        match_conditions.evaluate(expression, {"object": Partial(labels={"app": "a && !b"})})
        is result
    )


def test_the_port_of_an_init_container_is_no_target() -> None:
    """The Service of the webhook then has no endpoints."""
    ports = [{"port": 443, "targetPort": "setup"}]

    assert findings(webhook("a", "shop"), ports=ports) == ["a missing-target-port"]

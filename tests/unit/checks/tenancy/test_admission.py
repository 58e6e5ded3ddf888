"""What the objects of policies and webhooks say of the requests that they judge."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.models.admission import admission_rules

IMAGES = [
    {"expression": "object.spec.containers.all(c, c.image.startsWith('registry.example.com/'))"}
]


def rule(*operations: str, group: str = "apps", resource: str = "deployments") -> dict[str, Any]:
    return {
        "apiGroups": [group],
        "apiVersions": ["*"],
        "resources": [resource],
        "operations": [*operations],
    }


def read(
    *rules: dict[str, Any],
    selector: dict[str, Any] | None = None,
    fails: str = "Fail",
    actions: tuple[str, ...] = ("Deny",),
) -> admission_rules.AdmissionRule:
    """One policy with its binding, as it is for the namespace ``acme``."""
    spec = {
        "failurePolicy": fails,
        "matchConstraints": {"resourceRules": [*rules]},
        "validations": IMAGES,
    }
    within = {"namespaceSelector": selector} if selector else {}
    bound = {"policyName": "registries", "validationActions": [*actions], "matchResources": within}
    objects: dict[str, Any] = {
        "ValidatingWebhookConfiguration": [],
        "ValidatingAdmissionPolicy": [{"metadata": {"name": "registries"}, "spec": spec}],
        "ValidatingAdmissionPolicyBinding": [{"metadata": {"name": "tenants"}, "spec": bound}],
    }
    namespace = {"metadata": {"name": "acme", "labels": {"team": "acme"}}}
    cluster: Any = SimpleNamespace(
        snapshot=SimpleNamespace(
            current=lambda _, kind: objects[kind], namespace=lambda _: namespace
        )
    )
    (found,) = admission_rules.read(cluster, "acme")
    return found


BOTH = rule("CREATE", "UPDATE")


@pytest.mark.parametrize(
    ("policy", "cause"),
    [
        (read(BOTH), None),
        (read(rule("*")), None),
        (read(rule("CREATE", resource="statefulsets")), None),  # it is about others
        (read(rule("CREATE")), "matches only CREATE"),
        (read(BOTH, actions=("Warn", "Audit")), "validationActions Warn, Audit"),
        (read(BOTH, fails="Ignore"), "failurePolicy Ignore"),
        (
            read(BOTH, selector={"matchLabels": {"team": "globex"}}),
            "the namespaceSelector of binding tenants (team=globex) misses acme",
        ),
    ],
)
def test_why_a_policy_let_a_change_through(
    policy: admission_rules.AdmissionRule, cause: str | None
) -> None:
    """The reason is in the objects of the policy and its binding, and so is the remedy."""
    explanation = policy.lets_through("apps", "deployments", "UPDATE")
    assert (
        explanation is None
        if cause is None
        else explanation is not None and cause in explanation[0]
    )


@pytest.mark.parametrize(
    ("rules", "resources"),
    [
        ([BOTH], []),
        ([rule("CREATE"), rule("UPDATE")], []),
        ([rule("CREATE")], ["deployments"]),
        # The image of a pod may be changed.
        ([rule("CREATE", group="", resource="pods")], ["pods"]),
        ([rule("CREATE", group="", resource="pods/eviction")], []),
        ([rule("CREATE", group="networking.k8s.io", resource="ingresses")], []),
    ],
)
def test_policies_for_new_workloads_alone(
    rules: list[dict[str, Any]], resources: list[str]
) -> None:
    """They are bypassed by a change. Rules add up, and what cannot be changed is left out."""
    assert read(*rules).only_new() == resources

"""What the policies of Kyverno and the constraints of Gatekeeper leave out, read from their objects."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.admission.exemptions import exempting_changes
from pytest_k8sha.models.admission.policy_engines import EngineRule
from pytest_k8sha.systems.gatekeeper.admission_engines import Gatekeeper
from pytest_k8sha.systems.kyverno.admission_engines import Kyverno

NAMESPACE = {"name": "team-a", "labels": {"tenant": "a"}}


def kyverno(*filters: dict[str, Any], action: str = "Enforce", **fields: Any) -> list[EngineRule]:
    match = {
        "any": [{"resources": {"kinds": ["apps/v1/Deployment"], **entry}} for entry in filters]
    }
    rule = {"name": "images", "match": match, "validate": {"pattern": {}}, **fields}
    spec = {"validationFailureAction": action, "rules": [rule]}
    return [
        *Kyverno().rules(
            {"kind": "ClusterPolicy", "metadata": {"name": "tenants"}, "spec": spec}, NAMESPACE
        )
    ]


def test_a_kyverno_rule_for_create_alone() -> None:
    """Another filter of the rule may match the updates; a filter without operations matches both."""
    assert kyverno({"operations": ["CREATE"]})[0].only_new == ("deployments",)
    assert kyverno({"operations": ["CREATE"]}, {"operations": ["UPDATE"]})[0].only_new == ()
    assert kyverno({"namespaces": ["team-*"]})[0].only_new == ()


def test_kyverno_rules_that_refuse_nothing_here_are_left_out() -> None:
    """Those that audit, that mutate, and that are for other namespaces."""
    assert (
        kyverno({}, action="Audit")
        == kyverno({}, validate=None)
        == kyverno({"namespaces": ["shop"]})
        == []
    )


def test_an_exclusion_gives_the_label_to_try() -> None:
    """The label that the exclusion selects, with a valid value for a wildcard."""
    (rule,) = kyverno(
        {}, exclude={"any": [{"resources": {"selector": {"matchLabels": {"skip": "?*"}}}}]}
    )
    assert [exempting_changes(selector, {}) for selector in rule.object_selectors] == [
        [{"skip": "xx"}]
    ]


@pytest.mark.parametrize(
    ("spec", "applies"),
    [
        ({}, True),
        ({"enforcementAction": "dryrun"}, False),
        ({"match": {"excludedNamespaces": ["team-*"]}}, False),
        ({"match": {"namespaceSelector": {"matchLabels": {"tenant": "b"}}}}, False),
    ],
)
def test_where_a_constraint_applies(spec: dict[str, Any], applies: bool) -> None:
    """It denies by default, in every namespace that it does not leave out."""
    constraint = {"kind": "AllowedRepos", "metadata": {"name": "all"}, "spec": spec}
    assert any(Gatekeeper().rules(constraint, NAMESPACE)) is applies

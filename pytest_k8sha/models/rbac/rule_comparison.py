"""Compares RBAC rules: which permissions of a role a user does not have."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import product

from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import GROUP

_WRITING = ("create", "update", "patch", "delete")

FORBIDDEN_IN_OWN_NAMESPACE = (
    *(Pair(verb, "", "namespaces") for verb in ("update", "patch", "delete")),
    *(Pair(verb, "", "namespaces", "status") for verb in ("update", "patch")),
    Pair("update", "", "namespaces", "finalize"),
    *(Pair(verb, GROUP, "roles") for verb in ("bind", "escalate")),
    *(Pair(verb, GROUP, "clusterroles") for verb in ("bind", "escalate")),
    *(Pair(verb, "", "resourcequotas") for verb in _WRITING),
    *(Pair(verb, "", "limitranges") for verb in _WRITING),
    *(Pair(verb, "", "endpoints") for verb in ("create", "update", "patch")),
    *(Pair(verb, "discovery.k8s.io", "endpointslices") for verb in ("create", "update", "patch")),
)
"""The permissions with which a RoleBinding in a tenant's own namespace weakens its isolation. The default roles admin,
edit and view have none of them."""


def allows(rules: Iterable[Rule], pair: Pair) -> bool:
    """Returns whether a rule grants the permission. A rule with resourceNames grants it only on those objects."""
    return any(rule.matches(pair) and (not rule.names or pair.name in rule.names) for rule in rules)


def granted(rules: Sequence[Rule], pairs: Iterable[Pair]) -> list[Pair]:
    """Returns those of the permissions that the rules grant, once for each object that a rule names."""
    found = []
    for pair, rule in product(pairs, rules):
        if rule.matches(pair):
            found += [replace(pair, name=name) for name in rule.names or ("",)]
    return list(dict.fromkeys(found))

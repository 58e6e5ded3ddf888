"""What the rules for Calico's objects share: their two API groups, and selectors."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.models.network.conditions import Atom, Comparison, assign
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.selector_language import parse

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object, Rule, Scope

OPERATOR_GROUP = "operator.tigera.io"
DERIVED_LABELS = ("projectcalico.org/", "pcns.", "pcsa.")
"""The prefixes of labels that Calico adds to those of a pod or a node."""


def of_kind(scope: Scope, kind: str) -> list[Object]:
    """Returns the objects of a kind from the CRDs or, if there are none, from Calico's API server."""
    return scope.objects(GROUPS[0], kind) or scope.objects(GROUPS[1], kind)


def matches(selector: str, candidates: Iterable[Mapping[str, str]]) -> int | None:
    """Returns how many sets of labels a selector may match; None if it is invalid."""
    try:
        condition = parse(selector)
    except ValueError:
        return None

    def may_match(labels: Mapping[str, str]) -> bool:
        def resolve(atom: Atom) -> bool | None:
            # A label that Calico adds is not among these labels, so it may match.
            if not isinstance(atom, Comparison) or atom.variable.key.startswith(DERIVED_LABELS):
                return None
            return atom.holds(labels.get(atom.variable.key))

        return assign(condition, resolve) is not False

    return sum(map(may_match, candidates))


def selector_mistakes(fields: Object, at: FieldPath, rule: Rule) -> Iterator[Finding]:
    """Checks the syntax of each field whose name ends with ``selector``."""
    for name, selector in fields.items():
        if name.lower().endswith("selector"):
            try:
                if not isinstance(selector, str):
                    raise ValueError("expected an expression, not matchLabels")  # noqa: TRY004
                parse(selector)
            except ValueError as error:
                remedy = "write an expression such as app == 'web' && has(tier)"
                yield rule.failed(
                    "invalid-selector", at / name, f"{name} is invalid: {error}", remedy
                )

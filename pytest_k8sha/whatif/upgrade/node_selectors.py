"""Finds the required node selectors in an object of any kind, by the names of its fields."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.node_affinity import holds
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_SELECTS_NODES = re.compile(r".*[nN]ode(Label)?Selector(s|Terms)?|peerSelector|allowedTopologies")
_IGNORED = frozenset(
    {"metadata", "status", "containers", "preferredDuringSchedulingIgnoredDuringExecution"}
)
_EXPRESSIONS = ("matchExpressions", "matchLabelExpressions")


@dataclass(frozen=True)
class NodeSelector:
    """A field that selects nodes, at ``path`` in its object.

    Has either ``terms``, of which one must match, or an ``expression`` in the language of an add-on.
    """

    path: str
    terms: list[list[Object]] = field(default_factory=list)
    expression: str = ""

    @property
    def keys(self) -> set[str]:
        """The label keys that it uses. For an expression, those are all words outside quotes."""
        unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", " ", self.expression)
        return {
            *re.findall(r"[\w./-]+", unquoted),
            *(rule["key"] for term in self.terms for rule in term),
        }

    def matches(self, labels: Mapping[str, str]) -> bool:
        return any(all(holds(rule, labels) for rule in term) for term in self.terms)


def find(value: Any, path: str = "") -> Iterator[NodeSelector]:
    """Yields the node selectors at any depth of ``value``. Those that are only preferences are left out."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from find(item, f"{path}[{index}]")
    if not isinstance(value, dict) or value.get("whenUnsatisfiable") == "ScheduleAnyway":
        return

    for key, child in value.items():
        if key in _IGNORED or not child:
            continue

        child_path = f"{path}.{key}".removeprefix(".")
        if isinstance(child, str):
            if key == "topologyKey":
                yield NodeSelector(child_path, [[{"key": child, "operator": "Exists"}]])
            # Host endpoints inherit the labels of their nodes, and policies select them with `selector`.
            elif _SELECTS_NODES.fullmatch(key) or (
                key == "selector" and "node-role.kubernetes.io/" in child
            ):
                yield NodeSelector(child_path, expression=child)
        elif _SELECTS_NODES.fullmatch(key) and not value_at(child, "nodeSelectorTerms"):
            terms = map(_requirements, child if isinstance(child, list) else [child])
            yield NodeSelector(child_path, list(filter(None, terms)))
        else:
            yield from find(child, child_path)


def _requirements(term: Any) -> list[Object]:
    """Accepts a map of labels, a label selector, a term or one requirement. Ignores anything else."""
    if not isinstance(term, dict):
        return []
    if {"key", "operator"} <= term.keys():
        term = {"matchExpressions": [term]}

    labels = term["matchLabels"] if isinstance(term.get("matchLabels"), dict) else term
    rules = [
        {"key": key, "values": [value]} for key, value in labels.items() if isinstance(value, str)
    ]
    rules += [rule for key in _EXPRESSIONS if isinstance(term.get(key), list) for rule in term[key]]
    return [{"operator": "In", **rule} for rule in rules if isinstance(value_at(rule, "key"), str)]

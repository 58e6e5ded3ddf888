"""Reads to which namespaces the controller of an Ingress or a Gateway is limited."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.kubernetes.objects import namespace_of, value_at
from pytest_k8sha.core.safety.free_text import PLACEHOLDER

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_LISTS = (
    "watch-namespace",
    "watch-namespaces",
    "namespace-whitelist",
    "controller_watch_namespace",
)
"""The flags and variables that list namespaces, in lower case."""
_LISTS_BY_KIND = {
    "Ingress": "providers.kubernetesingress.namespaces",
    "Gateway": "providers.kubernetesgateway.namespaces",
}
_SELECTORS = ("watch-namespace-selector", "watch-namespace-label")
_NAME = re.compile(r"[a-z0-9-]+")
_EQUALITY = re.compile(r"([\w./-]+)==?([\w.-]*)")


def watches(
    container: Object,
    own_namespace: str,
    obj: Object,
    namespace_labels: Callable[[str], Mapping[str, str]],
) -> bool | None:
    """Whether the container of a controller sees an object; None if its settings do not show that."""
    namespace = namespace_of(obj)
    names: list[str] = []
    terms: list[str] = []
    for setting, value in _settings(container, own_namespace):
        items = [item.strip() for item in value.split(",") if item.strip()]
        if setting in {*_LISTS, _LISTS_BY_KIND.get(obj["kind"])}:
            names += items
        elif setting in _SELECTORS:
            terms += items

    if namespace not in names and PLACEHOLDER.search(" ".join([*names, *terms])):
        return None
    if names and namespace not in names:
        return False if all(map(_NAME.fullmatch, names)) else None

    for term in terms:
        equality = _EQUALITY.fullmatch(term)
        if equality is None:
            return None
        if namespace_labels(namespace).get(equality[1]) != equality[2]:
            return False
    return True


def _settings(container: Object, own_namespace: str) -> Iterator[tuple[str, str]]:
    """Yields the variables and flags. A value that comes from another object stays ``$(NAME)``."""
    variables = {}
    for variable in container.get("env") or ():
        name = variable["name"]
        if value_at(variable, "valueFrom.fieldRef.fieldPath") == "metadata.namespace":
            variables[name] = own_namespace
        else:
            variables[name] = f"$({name})" if "valueFrom" in variable else variable.get("value", "")
        yield name.lower(), variables[name]

    for flag in parse_flags(command_line(container)):
        value = re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), flag.value)
        yield flag.name.lstrip("-").lower(), value

"""Whether the operator of a custom resource may create an object that the copy lacks."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import strings_in
from pytest_k8sha.core.kubernetes.owners import owner_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_PASSIVE = re.compile(
    r".*(Monitor|Rule|Route|(Network|Authorization)Policy|Autoscaler)|VirtualService|ScaledObject"
)
"""These kinds often have the name of a workload, but generate nothing that its pods refer to."""
_INSTALLERS = re.compile(r"Helm(Release|Chart)|Kustomization|Application(Set)?")
"""These kinds can create objects of any name."""


def may_generate(resource: Object, target: Key, existing: Object | None) -> bool:
    """Whether the operator of ``resource`` may create ``target``. ``existing`` is that object, if there is one.

    An operator takes the name of an object from a field of its resource, or derives it from the resource's name.
    """
    key = Key.of(resource)
    values = {text for _, text in strings_in(resource)}
    may_reach_namespace = not (key.namespace and target.namespace) or target.namespace in values
    if not may_reach_namespace or _PASSIVE.fullmatch(key.kind):
        return False

    owner = owner_of(existing) if existing else {}
    return (
        (owner.get("kind"), owner.get("name")) == (key.kind, key.name)
        or target.name in values
        or bool(
            _INSTALLERS.fullmatch(key.kind) or re.search(rf"\b{re.escape(key.name)}\b", target.name)
        )
    )

"""One object of the linter's input: its data for the rules, and its YAML nodes for the positions of findings."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import is_kubernetes_group
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.sources import skipped
from pytest_k8sha.lint.sources.skipped import Skipped

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io import tree

# Matches one step of a path: "[name=web]", "[0]" or a key.
_STEP = re.compile(r"\[name=([^\]]*)\]|\[(\d+)\]|([^.\[\]]+)")
_steps = lru_cache(maxsize=1024)(_STEP.findall)


@dataclass(frozen=True)
class Manifest:
    """One object. ``data`` is what the API server would receive, without source positions or nulls."""

    path: str
    root: tree.Node
    data: dict[str, Any]
    shared: bool = False
    """Whether an edit could change another place too, as at a YAML anchor."""
    source: str = ""
    """The Helm template that it was rendered from."""
    has_variables: bool = False
    """Whether a field has the default of a variable, which may get another value."""

    @cached_property
    def kind(self) -> str:
        return str(self.data["kind"])

    @cached_property
    def group(self) -> str:
        return str(self.data["apiVersion"]).rpartition("/")[0]

    @property
    def is_of_add_on(self) -> bool:
        """Whether its API group is not one of Kubernetes' own, such as ``apps`` or ``gateway.networking.k8s.io``."""
        return not is_kubernetes_group(self.group)

    @property
    def name(self) -> str:
        return str(self.data["metadata"].get("name") or self.data["metadata"].get("generateName"))

    @property
    def namespace(self) -> str:
        return str(self.data["metadata"].get("namespace") or "")

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(self.kind, self.name, self.namespace, str(self.data["apiVersion"]))

    def own_field(self, field: str) -> str:
        """Returns a field of its document without the way to the object, such as ``items[0]`` in a List."""
        return field.removeprefix(self.root.field).removeprefix(".")

    def as_skipped(self, reason: str) -> Skipped:
        """Returns the entry that lists the object as not checked."""
        name = str(self.ref)
        line = self.root.line + 1
        if skipped.is_release(self.group, self.kind) and reason == skipped.NO_RULE:
            return Skipped("release", name, skipped.NOT_RENDERED, self.path, line, self.kind)
        return Skipped("object", name, reason, self.path, line, self.kind)

    def node(self, path: str) -> tuple[tree.Node, bool]:
        """Returns the node of a field such as ``spec.containers[name=web].image``, and whether it exists. If it does
        not, returns its nearest ancestor."""
        node = self.root
        for name, index, key in _steps(path):
            below = node.get(key) if key else _member(node, name, index)
            if below is None:
                return node, False
            node = below
        return node, True


def _member(node: tree.Node, name: str, index: str) -> tree.Node | None:
    if index:
        if int(index) < len(node.members):
            return node.members[int(index)]
        return None
    return next((member for member in node.members if str(member.text("name")) == name), None)

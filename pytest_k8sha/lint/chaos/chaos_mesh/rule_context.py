"""The input of a rule: one experiment, standalone or embedded in another object.

A rule is a function that takes a `Subject`, and calls ``subject.report.add`` with a `Rule` and the YAML node at
fault. `objects.RULES` lists the functions of each kind.

Besides ``add``, a rule may call ``report.explain(node)``, so that the schema check does not report the same node
again. ``key=True`` puts a finding at the key of a node instead of its value.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report
    from pytest_k8sha.lint.engine.shapes import Bundle


@dataclass(frozen=True, slots=True)
class Subject:
    """The spec of one Chaos Mesh experiment.

    ``root`` is the top-level object. ``host`` is the kind that embeds the spec, if any. ``namespace`` is empty if the
    file names none. ``shared`` is set if the document has YAML anchors.
    """

    kind: str
    spec: Node
    root: Node
    report: Report
    bundle: Bundle
    namespace: str = ""
    host: Literal["", "Schedule", "Workflow"] = ""
    shared: bool = False

    @property
    def action(self) -> str:
        return self.spec.text("action") or ""


def string_at(parent: Node, *names: str) -> Node | None:
    """Returns the node at a path if it is a string. The schema check reports a value of another type."""
    node = parent.get(*names)
    return node if node and isinstance(node.value, str) else None


def strings_at(parent: Node, *names: str) -> list[Node]:
    """Returns the nodes of the strings in the list at a path."""
    return [node for node in parent.members_at(*names) if isinstance(node.value, str)]

"""Finds the experiments in a Chaos Mesh manifest: the object itself, the one in a Schedule, or those in a Workflow."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from pytest_k8sha.core.number_text import parse_number

API_VERSION = "chaos-mesh.org/v1alpha1"
GROUP = "chaos-mesh.org"

NODE = "WorkflowNode"
"""The kind that a Workflow creates for each of its templates."""

PLURALS = {
    "Schedule": "schedules",
    "Workflow": "workflows",
    NODE: "workflownodes",
    "StatusCheck": "statuschecks",
}
"""The kinds whose plural is not simply the lowercase kind."""

BLOCKS = {
    "AWSChaos": "awsChaos",
    "AzureChaos": "azureChaos",
    "BlockChaos": "blockChaos",
    "DNSChaos": "dnsChaos",
    "GCPChaos": "gcpChaos",
    "HTTPChaos": "httpChaos",
    "IOChaos": "ioChaos",
    "JVMChaos": "jvmChaos",
    "KernelChaos": "kernelChaos",
    "NetworkChaos": "networkChaos",
    "PhysicalMachineChaos": "physicalmachineChaos",
    "PodChaos": "podChaos",
    "StressChaos": "stressChaos",
    "TimeChaos": "timeChaos",
}
"""Maps each kind to the field that holds it in a Schedule or a Workflow template."""

FILTERS = (
    "labelSelectors",
    "expressionSelectors",
    "annotationSelectors",
    "fieldSelectors",
    "nodes",
    "nodeSelectors",
)
"""The fields of a selector that narrow down the pods of its namespaces, apart from their phase."""

POD_KINDS = frozenset(BLOCKS) - {"AWSChaos", "AzureChaos", "GCPChaos", "PhysicalMachineChaos"}
"""The kinds that select pods. The others act on cloud resources or machines, which cannot be pinned or measured."""

ONE_SHOT = {"pod-kill", "container-kill"}
"""The instantaneous actions of PodChaos. They have no duration and nothing to recover."""

SILENCING = {"pod-kill", "pod-failure", "container-kill", "partition"}
"""The actions that take a pod out of service. The others slow it down or corrupt its responses."""


def plural(kind: str) -> str:
    """Returns the name of a kind's resource, as RBAC rules use it."""
    return PLURALS.get(kind, kind.lower())


@dataclass(frozen=True)
class EmbeddedExperiment:
    """One experiment of a manifest. ``spec`` is not a copy, so changing it changes the manifest.

    ``host`` is ``Schedule``, ``Workflow`` or empty. ``name`` is the name of the Workflow template.
    """

    kind: str
    spec: dict[str, Any]
    host: str = ""
    name: str = ""

    @property
    def action(self) -> str:
        return str(self.spec.get("action", ""))

    @property
    def one_shot(self) -> bool:
        """Whether the fault is instantaneous, with nothing to undo."""
        return self.kind == "PodChaos" and self.action in ONE_SHOT

    @property
    def far(self) -> dict[str, Any] | None:
        """The ``target`` of a NetworkChaos, with its own ``selector``, ``mode`` and ``value``. Rules can be set there
        too."""
        target = self.spec.get("target") if self.kind == "NetworkChaos" else None
        return target if isinstance(target, dict) else None

    @property
    def both_sides(self) -> bool:
        """Whether the pods of ``target`` are also modified. A partition drops packets at both ends in any direction
        (``controllers/chaosimpl/networkchaos/partition``). Other actions do so for traffic from the target."""
        return self.far is not None and (
            self.action == "partition" or self.spec.get("direction") in {"from", "both"}
        )

    @property
    def aimed(self) -> bool:
        """Whether the fault only affects traffic to or from specific peers."""
        return self.kind == "NetworkChaos" and (
            "target" in self.spec or "externalTargets" in self.spec
        )

    @property
    def silences(self) -> bool:
        """Whether the targets stop serving. A partition between two groups does not count; 100 % packet loss does."""
        if self.aimed:
            return False
        if self.action in SILENCING:
            return True

        block = self.spec.get("loss")
        if self.action not in {"loss", "netem"} or not isinstance(block, dict):
            return False
        lost_percent = parse_number(str(block.get("loss"))) or 0.0
        return lost_percent >= 100

    @property
    def title(self) -> str:
        title = f"{self.kind} {self.action}".strip()
        if self.kind == "StressChaos":
            title += f" {' and '.join(sorted(self.spec.get('stressors') or {}))}".rstrip()
        return title

    @property
    def stable(self) -> bool:
        """Whether the targets can be pinned by name. A pod that is killed repeatedly has a new name each time."""
        return not (self.host and self.action == "pod-kill")


def parts(manifest: dict[str, Any]) -> list[EmbeddedExperiment]:
    """Returns the experiments of a manifest, including those in all templates and schedules of a Workflow. A
    structurally invalid manifest has none."""
    kind = str(manifest.get("kind", ""))
    spec = manifest.get("spec")
    if not isinstance(spec, dict):
        return []
    if kind == "Schedule":
        return list(_inside(spec, "Schedule"))
    if kind == "Workflow":
        embedded = []
        for template in templates(spec):
            for holder in (template, template.get("schedule")):
                embedded += [
                    replace(part, name=str(template.get("name", "")))
                    for part in _inside(holder, "Workflow")
                ]
        return embedded

    return [EmbeddedExperiment(kind, spec)] if kind in BLOCKS else []


def started_object(schedule: dict[str, Any]) -> dict[str, Any] | None:
    """Returns the object that a Schedule creates on each run, or None if the block for its ``type`` is missing."""
    spec = schedule.get("spec")
    if not isinstance(spec, dict):
        return None

    kind = str(spec.get("type"))
    inner = spec.get("workflow" if kind == "Workflow" else BLOCKS.get(kind))
    if not isinstance(inner, dict):
        return None

    return {**schedule, "kind": kind, "spec": inner}


def templates(spec: dict[str, Any]) -> list[dict[str, Any]]:
    """Returns the templates in the spec of a Workflow, without malformed entries."""
    entries = spec.get("templates")
    if not isinstance(entries, list):
        return []
    return [template for template in entries if isinstance(template, dict)]


def _inside(holder: Any, host: str) -> Iterator[EmbeddedExperiment]:
    """Yields the experiments that a Schedule's spec or a template holds, in fields such as ``podChaos``."""
    for kind, block in BLOCKS.items():
        if isinstance(holder, dict) and isinstance(holder.get(block), dict):
            yield EmbeddedExperiment(kind, holder[block], host)

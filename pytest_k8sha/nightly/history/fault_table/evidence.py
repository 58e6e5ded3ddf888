"""The outcome of one fault for one workload, and the names by which records refer to workloads and clusters."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core import text_subjects

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.core.model import ObjectRef

FAULTS = ("pod", "update", "drain", "node", "zone", "dependency", "restore")

_POD_SUFFIX = {"StatefulSet": r"-\d+"}
_REPLICA_SET_SUFFIX = r"-[4-9bcdf]{5,10}-[a-z0-9]{5}"
"""What a Deployment adds to its name for a pod: the hash of the template, and a random part."""


class Ref(NamedTuple):
    """A namespaced object."""

    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, ref: ObjectRef | None, subject: str) -> Ref | None:
        """Returns the object of a finding, or else the one at the start of its subject. None unless it is
        namespaced.
        """
        ref = text_subjects.namespaced_object(ref, subject)
        return cls(ref.kind, ref.namespace, ref.name) if ref else None

    @classmethod
    def parse(cls, subject: str) -> Ref | None:
        """Returns the object at the start of a subject, such as ``Deployment shop/web container web``."""
        return cls.of(None, subject)

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"

    def owns(self, other: Ref) -> bool:
        """Whether ``other`` is a pod or a claim of this workload, by the names that the controllers give them."""
        name = re.escape(self.name)
        if other.kind == "Pod":
            pattern = name + _POD_SUFFIX.get(self.kind, _REPLICA_SET_SUFFIX)
        elif other.kind in {"claim", "PersistentVolumeClaim"} and self.kind == "StatefulSet":
            pattern = rf".+-{name}-\d+"  # TEMPLATE-STATEFULSET-ORDINAL
        else:
            return False

        return other.namespace == self.namespace and re.fullmatch(pattern, other.name) is not None


@dataclass(frozen=True)
class Evidence:
    """An experiment or a drill that passed or failed for one workload."""

    fault: str
    passed: bool
    time: datetime
    source: str
    """The id of the check, or ``drill NAME``."""
    run: str
    """The id of the run or the drill."""
    detail: str = ""
    """What failed, or the limits of a proof."""
    sufficient: bool = True
    """False if a pass only cancels an earlier failure of the same source, and proves nothing by itself."""


def identity(facts: Mapping[str, Any]) -> str:
    """Identifies a cluster across runs: by its UID, or by its name if runs create it. Empty if unknown."""
    if facts.get("made"):
        return f"created:{facts.get('name')}"
    return str(facts.get("uid") or "")


def capabilities(facts: Mapping[str, Any]) -> Mapping[str, Any]:
    recorded = facts.get("capabilities")
    return recorded if isinstance(recorded, dict) else {}


def limits(facts: Mapping[str, Any]) -> list[str]:
    """Returns what limits every proof on a cluster."""
    simulated = "nodes:simulated" in capabilities(facts) or facts.get("provider") == "local"
    return ["simulated nodes"] if simulated else []

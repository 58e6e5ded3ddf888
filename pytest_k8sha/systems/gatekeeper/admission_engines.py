"""Reads the match conditions of Gatekeeper constraints, and the code of their templates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.models.admission.policy_engines import EngineRule, matches_namespace

if TYPE_CHECKING:
    from pytest_k8sha.extension import AdmissionEngine, Kind, Object

GROUP = "constraints.gatekeeper.sh"
TEMPLATE = ("templates.gatekeeper.sh", "ConstraintTemplate")


class Gatekeeper:
    """The `AdmissionEngine` for Gatekeeper."""

    def is_policy(self, kind: Kind) -> bool:
        return kind.group == GROUP or (kind.group, kind.kind) == TEMPLATE

    def rules(self, policy: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
        """Yields the code of a template, or a constraint that is enforced in the namespace with this metadata."""
        if policy["kind"] == "ConstraintTemplate":
            code = value_at(policy, "spec.targets")
            yield EngineRule(f"ConstraintTemplate {name_of(policy)}", [], [], code=code)
            return

        spec = policy.get("spec") or {}
        match = spec.get("match") or {}
        if spec.get("enforcementAction") not in {"dryrun", "warn"} and matches_namespace(
            match, namespace
        ):
            name = f"{policy['kind']} {policy['metadata']['name']}"
            yield EngineRule(
                name, [match.get("labelSelector") or {}], [match.get("namespaceSelector") or {}]
            )


ADMISSION_ENGINES: list[AdmissionEngine] = [Gatekeeper()]

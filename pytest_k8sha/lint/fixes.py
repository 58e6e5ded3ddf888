"""The automatic fixes of ``--fix``, as edits of the text. A fix is offered only if the manifests show nothing that
could make it harmful. Each entry of `FIELD_FIXES` and `CHECK_FIXES` has a case in tests/integration/setups, which
applies it on a real control plane and completes a rollout."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.kubernetes.quantity import scaled
from pytest_k8sha.core.kubernetes.rollouts import max_unavailable
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint.engine.finding import Edit, LintFinding
from pytest_k8sha.lint.engine.text_edits import replaced
from pytest_k8sha.models.workloads.budget_arithmetic import counts

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.models.workloads.model import Workload

MAX_UNAVAILABLE = "spec.strategy.rollingUpdate.maxUnavailable"
_LIST_PARTS = re.compile(r"^(items\[\d+\]\.)+|(\[0\])+$")
"""The prefix of a field in a List, and the suffix that a value gets when it is put in a list."""


@dataclass(frozen=True)
class Fix:
    """The edits, or the ``obstacle`` that makes them unsafe. ``remedy`` replaces that of the finding."""

    edits: tuple[Edit, ...] = ()
    remedy: str = ""
    obstacle: str = ""


class Fixer:
    """Adds edits to the findings of the checks about one set of manifests."""

    def __init__(self, applied: ManifestSet) -> None:
        self._applied = applied
        self._disruptions: dict[int, int] = {}

    def with_fix(self, finding: LintFinding, manifest: Manifest) -> LintFinding:
        """Returns the finding with its edits, or with the reason why its fix is unsafe in this manifest."""
        plan = _plans_by_check().get(finding.rule.id)
        if (
            plan is None
            or manifest.group != "apps"
            or manifest.kind not in {"Deployment", "StatefulSet"}
        ):
            return finding

        workload = self._workloads.get(id(manifest.data))
        planned = plan(self, manifest, workload, finding.field) if workload else Fix()
        obstacle = planned.obstacle
        remedy = planned.remedy or finding.remedy
        if planned.edits and manifest.shared:
            obstacle = "the document has YAML anchors"
        elif planned.edits and manifest.has_variables:
            obstacle = "the object has variables"

        if obstacle:
            return replace(finding, remedy=f"{remedy} (no automatic fix: {obstacle})")

        return replace(finding, edits=planned.edits, remedy=remedy)

    def max_unavailable(self, manifest: Manifest, workload: Workload, field: str) -> Fix:
        """Lowers maxUnavailable to what the budgets allow, but never to 0: the rollout would then need a surge pod, and
        manifests cannot show that the nodes and quotas have room for one, or that two pods may run at once."""
        node, exists = manifest.node(field)
        if field != MAX_UNAVAILABLE or not exists:
            return Fix()

        inventory = self._applied.inventory
        replicas = inventory.wanted(workload)
        allowed = [self._allowed(budget) for budget in inventory.budgets_of(workload)]
        # Without a budget, the limit is the default of 25 %. One replica must always stay.
        value = min(replicas - 1, *allowed or [max(1, replicas // 4)])
        if scaled(node.value, replicas, up=False) <= max(value, 0):
            return Fix()

        obstacles = [
            *_exclusive_placement(workload),
            *self._volumes(workload),
            *_min_domains(workload),
        ]
        if len(_binding_constraints(workload)) > 1:
            obstacles.append(
                "two topology spread constraints with DoNotSchedule can conflict during a rollout"
            )
        if value < 1:
            return Fix(obstacle="maxUnavailable: 0 needs room for a surge pod")

        remedy = f"set {field}: {value}"
        if obstacles:
            return Fix(remedy=remedy, obstacle=obstacles[0])

        return Fix(replaced(node, str(value)), remedy)

    def node_taints_policy(self, manifest: Manifest, workload: Workload, field: str) -> Fix:
        """Sets nodeTaintsPolicy: Honor. This changes the pod template, so the rollout that follows must be safe."""
        parent, _, name = field.rpartition(".")
        constraint, exists = manifest.node(parent)
        if name != "nodeTaintsPolicy" or not exists:
            return Fix()

        obstacles = [*_min_domains(workload), *self._volumes(workload)]
        if manifest.kind == "Deployment":
            replicas = self._applied.inventory.wanted(workload)
            unavailable = max_unavailable("Deployment", workload.spec, replicas)
            if unavailable >= replicas:
                obstacles.append("an update stops all replicas")
            elif not unavailable:
                obstacles += _exclusive_placement(workload)
                if workload.namespace in self._with_quota:
                    obstacles.append("the ResourceQuota may have no room for a surge pod")
        if obstacles:
            return Fix(obstacle=f"it starts a rollout, and {obstacles[0]}")
        if name not in constraint.entries:
            return Fix(_added(constraint, name, "Honor"))

        return Fix(
            replaced(constraint.entries[name], "Honor") if constraint.entries[name].raw else ()
        )

    def _allowed(self, budget: Object) -> int:
        """Returns the disruptions that a budget allows when all of its pods are healthy."""
        if id(budget) not in self._disruptions:
            selected, stay = counts(self._applied.inventory, budget)
            self._disruptions[id(budget)] = selected - stay
        return self._disruptions[id(budget)]

    def _volumes(self, workload: Workload) -> Iterator[str]:
        """Yields the reasons why the volumes of a workload may keep a new pod from starting."""
        for claim in claim_names(workload.pod):
            if (workload.namespace, claim) not in self._shareable_claims:
                yield f"the claim {claim} may attach to only one node"

        if workload.spec.get("volumeClaimTemplates"):
            yield "its volumes may tie each pod to a node or a zone"

    @cached_property
    def _workloads(self) -> dict[int, Workload]:
        return {id(workload.obj): workload for workload in self._applied.inventory.workloads}

    @cached_property
    def _with_quota(self) -> set[str]:
        return {quota.namespace for quota in self._applied.of_kind("ResourceQuota")}

    @cached_property
    def _shareable_claims(self) -> set[tuple[str, str]]:
        claims = (
            claim for claim in self._applied.of_kind("PersistentVolumeClaim") if not claim.group
        )
        modes = {"ReadWriteMany", "ReadOnlyMany"}
        return {
            (c.namespace, c.name)
            for c in claims
            if modes & {*c.data.get("spec", {}).get("accessModes", ())}
        }


type _Plan = Callable[[Fixer, Manifest, Workload, str], Fix]

CHECK_FIXES: dict[Tag, _Plan] = {
    Tag.FIX_TAINTS_POLICY: Fixer.node_taints_policy,
    Tag.FIX_MAX_UNAVAILABLE: Fixer.max_unavailable,
}
FIELD_FIXES = {"string-expected", "quoted-value", "wrong-type"}
"""The cause codes of LNT-002 whose edits are applied: add quotes, remove quotes, put one word in a list. The API server
rejects the object as it is written, so no running object has the old value, even in an immutable field."""


def without_untested_edits(finding: LintFinding) -> LintFinding:
    """Returns a finding about a field, without its edits unless they are in `FIELD_FIXES`."""
    if finding.edits and finding.code not in FIELD_FIXES:
        return replace(finding, edits=())
    return finding


def _exclusive_placement(workload: Workload) -> Iterator[str]:
    """Yields the reasons why a new pod may fit only where an old one was removed."""
    pod = workload.pod
    if (
        pod.get("affinity", {})
        .get("podAntiAffinity", {})
        .get("requiredDuringSchedulingIgnoredDuringExecution")
    ):
        yield "required pod anti-affinity may leave no node for a new pod"

    ports = [
        port
        for container in (*workload.containers, *workload.sidecars)
        for port in container.get("ports", ())
    ]
    if pod.get("hostNetwork") or any(port.get("hostPort") for port in ports):
        yield "host ports may leave no node for a new pod"


def _binding_constraints(workload: Workload) -> list[Object]:
    """Returns the topology spread constraints that can keep a pod from being scheduled."""
    constraints = workload.pod.get("topologySpreadConstraints") or []
    return [
        constraint
        for constraint in constraints
        if constraint.get("whenUnsatisfiable") != "ScheduleAnyway"
    ]


def _min_domains(workload: Workload) -> Iterator[str]:
    if any(constraint.get("minDomains", 1) > 1 for constraint in _binding_constraints(workload)):
        yield "minDomains may leave no node for a new pod"


def _added(parent: tree.Node, name: str, value: str) -> tuple[Edit, ...]:
    """Returns the edit that inserts a field at the start of a mapping."""
    first_name, first = next(iter(parent.entries.items()))
    if first.key is None:
        return ()

    line, column, _, end = first.key
    quoted = end - column > len(first_name)  # as in JSON
    entry = f'"{name}": "{value}"' if quoted else f"{name}: {value}"
    separator = f"\n{' ' * column}"
    if parent.flow:
        separator = ", " if line == parent.line else f",{separator}"

    return (Edit((line, column), (line, column), entry + separator),)


def is_safe(old: str, new: str, findings: list[LintFinding]) -> bool:
    """Whether the edits of the findings change their own fields, and no others."""
    intended = {_LIST_PARTS.sub("", finding.field) for finding in findings}
    changed = {_LIST_PARTS.sub("", field) for _, field, _ in _scalars(old) ^ _scalars(new)}
    return bool(changed) and changed <= intended


def _scalars(text: str) -> set[tuple[int, str, Any]]:
    """Returns each scalar with the number of its document and its field."""
    documents, mistakes = tree.parse(text)
    nodes = (
        (number, node) for number, document in enumerate(documents) for node in document.root.walk()
    )
    scalars = {
        (number, node.field, node.value)
        for number, node in nodes
        if not isinstance(node.value, dict | list)
    }
    return scalars | {(-1, mistake.message, None) for mistake in mistakes if mistake.fatal}


@cache  # each finding of a check is looked up
def _plans_by_check() -> dict[str, _Plan]:
    return {check_with(tag): plan for tag, plan in CHECK_FIXES.items()}

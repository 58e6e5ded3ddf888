"""The topology spread constraints and anti-affinity terms of a workload, and the pods that each of them counts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.selectors import selects, text
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, NAMESPACE_NAME
from pytest_k8sha.models.workloads.custom_kinds import revision_labels

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Workload

CONSTRAINTS = "spec.template.spec.topologySpreadConstraints"
ANTI_AFFINITY = "spec.template.spec.affinity.podAntiAffinity"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


@dataclass(frozen=True)
class Term:
    """One topology spread constraint or pod anti-affinity term.

    ``hard`` says whether the scheduler enforces it, or only prefers it. ``selector`` is None if it counts no pod of
    the workload's namespace; ``selects_self`` says whether it counts the workload's pods, and ``per_revision``
    whether only those of one revision.
    """

    obj: Object
    field: str
    description: str
    hard: bool
    selector: Object | None
    selects_self: bool
    per_revision: bool = False

    @property
    def key(self) -> str:
        return str(self.obj.get("topologyKey", ""))

    @property
    def is_constraint(self) -> bool:
        """Whether it is a topology spread constraint, and not anti-affinity or a host port."""
        return self.field.startswith(CONSTRAINTS)

    @property
    def honors(self) -> bool:
        """Whether it leaves out the nodes whose taints the pods do not tolerate, such as cordoned and lost ones."""
        return self.obj.get("nodeTaintsPolicy") == "Honor"

    @property
    def max_skew(self) -> int:
        return int(self.obj.get("maxSkew") or 1)

    @property
    def min_domains(self) -> int:
        return int(self.obj.get("minDomains") or 1)

    def binds(self, replicas: int) -> bool:
        """Whether it keeps the replicas from sharing one domain. A maxSkew of ``replicas`` or more does not."""
        return self.hard and self.selects_self and self.max_skew < replicas


HOST_PORT = Term(
    obj={"topologyKey": HOSTNAME},
    field="spec.template.spec.containers",
    description="hostPort",
    hard=True,
    selector=None,
    selects_self=True,
)
"""A host port works like anti-affinity over nodes."""


def terms_of(workload: Workload) -> Iterator[Term]:
    """Yields the spread constraints, then the required and the preferred anti-affinity terms."""
    revision = revision_labels().get(workload.kind, "controller-revision-hash")
    for index, constraint in enumerate(workload.pod.get("topologySpreadConstraints") or []):
        yield _constraint_term(workload, constraint, f"{CONSTRAINTS}[{index}]", revision)

    anti_affinity = (workload.pod.get("affinity") or {}).get("podAntiAffinity") or {}
    for term in anti_affinity.get(REQUIRED) or []:
        yield _anti_affinity_term(workload, term, hard=True)
    for weighted in anti_affinity.get(_PREFERRED) or []:
        yield _anti_affinity_term(workload, weighted.get("podAffinityTerm") or {}, hard=False)


def _constraint_term(workload: Workload, constraint: Object, field: str, revision: str) -> Term:
    keys = constraint.get("matchLabelKeys") or ()
    added = {key: value for key, value in workload.labels.items() if key in keys}
    # The controller adds the revision label to each pod, so the template does not have it.
    per_revision = revision in keys

    selector = constraint.get("labelSelector")
    # An empty selector counts no pod, unless matchLabelKeys adds a label (``countPodsMatchSelector``).
    if selector is None or not (added or per_revision or any(selector.values())):
        selector = None
    elif added:
        selector = {**selector, "matchLabels": {**(selector.get("matchLabels") or {}), **added}}

    return Term(
        obj=constraint,
        field=field,
        description=f"topologySpreadConstraints {constraint.get('whenUnsatisfiable')}",
        hard=constraint.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule",
        selector=selector,
        selects_self=selects(selector, workload.labels),
        per_revision=per_revision,
    )


def _anti_affinity_term(workload: Workload, term: Object, *, hard: bool) -> Term:
    selector = affinity_selector(workload, term)
    return Term(
        obj=term,
        field=ANTI_AFFINITY,
        description="podAntiAffinity required" if hard else "podAntiAffinity preferred",
        hard=hard,
        selector=selector,
        selects_self=selects(selector, workload.labels),
    )


def required_terms(workload: Workload) -> list[Term]:
    """Returns the terms that the scheduler enforces, with `HOST_PORT` if the pods have one."""
    terms = [term for term in terms_of(workload) if term.hard]
    if workload.host_ports:
        terms.append(HOST_PORT)
    return terms


def required_affinity(pod_spec: Object | None, kind: str) -> list[Object]:
    """Returns the required terms of the ``podAffinity`` or ``podAntiAffinity`` of a pod spec."""
    return value_at(pod_spec, f"affinity.{kind}.{REQUIRED}") or []


def self_selecting_keys(workload: Workload, kind: str, *, during_update: bool) -> Iterator[str]:
    """Yields the topology keys of the required ``podAffinity`` or ``podAntiAffinity`` to the workload's own pods.

    ``during_update``, the question is whether a new pod counts the old ones. A term that ``matchLabelKeys`` limits to
    one revision does not, and every namespaceSelector is then assumed to match.
    """
    for term in required_affinity(workload.pod, kind):
        if during_update and _is_per_revision(term):
            continue

        if during_update and term.get("namespaceSelector") is not None:
            selector = term.get("labelSelector")
        else:
            selector = affinity_selector(workload, term)

        if selects(selector, workload.labels):
            yield term.get("topologyKey", "")


def _is_per_revision(term: Object) -> bool:
    return any(key in revision_labels().values() for key in term.get("matchLabelKeys") or ())


def described(term: Term, replicas: int) -> str:
    """The description of a term, with its maxSkew if that is too high to have an effect."""
    if term.hard and term.max_skew >= replicas:
        return f"{term.description} with maxSkew {term.max_skew}, for {replicas} replicas,"
    return term.description


def own_labels(workload: Workload) -> str:
    """The workload's selector; other labels of its pods, such as a version, may change."""
    return text(workload.spec.get("selector") or {"matchLabels": workload.labels})


def affinity_selector(workload: Workload, term: Object) -> Object | None:
    """Returns the selector of a pod affinity term; None if the term is only about other namespaces."""
    names = term.get("namespaces") or []
    namespace_selector = term.get("namespaceSelector")
    if namespace_selector is None:
        includes_own_namespace = not names
    else:
        includes_own_namespace = _may_select_namespace(namespace_selector, workload.namespace)

    if includes_own_namespace or workload.namespace in names:
        return term.get("labelSelector")
    return None


def _may_select_namespace(selector: Object, namespace: str) -> bool:
    """Whether a namespaceSelector may match a namespace.

    Of the labels of a namespace only its name is known here, so requirements on other labels count as met.
    """
    labels = selector.get("matchLabels") or {}
    expressions = selector.get("matchExpressions") or []
    by_name = {
        "matchLabels": {key: value for key, value in labels.items() if key == NAMESPACE_NAME},
        "matchExpressions": [rule for rule in expressions if rule.get("key") == NAMESPACE_NAME],
    }
    return selects(by_name, {NAMESPACE_NAME: namespace})

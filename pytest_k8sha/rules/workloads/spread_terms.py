"""The topology spread constraints and anti-affinity terms of a workload, and the pods that each of them counts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pytest_k8sha.clusters.kube.selectors import selects, text
from pytest_k8sha.rules.workloads.custom_kinds import revision_labels
from pytest_k8sha.rules.workloads.model import HOST, Object, Workload

CONSTRAINTS = "spec.template.spec.topologySpreadConstraints"
ANTI_AFFINITY = "spec.template.spec.affinity.podAntiAffinity"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_NAME = "kubernetes.io/metadata.name"


@dataclass(frozen=True)
class Term:
    """One constraint or term. ``selector`` is None if it counts no pod of the workload's namespace; ``selects_self``
    says whether it counts the workload's pods, and ``per_revision`` whether only those of one revision."""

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


def terms_of(workload: Workload) -> Iterator[Term]:
    """The spread constraints, then the required and the preferred anti-affinity terms."""
    revision = revision_labels().get(workload.kind, "controller-revision-hash")
    for index, item in enumerate(workload.pod.get("topologySpreadConstraints") or []):
        keys = item.get("matchLabelKeys") or ()
        selector = item.get("labelSelector")
        added = {key: value for key, value in workload.labels.items() if key in keys}
        # An empty selector counts no pod, unless matchLabelKeys adds a label (``countPodsMatchSelector``).
        if selector is None or not (added or revision in keys or any(selector.values())):
            selector = None
        elif added:
            selector = {**selector, "matchLabels": {**(selector.get("matchLabels") or {}), **added}}

        hard = item.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule"
        description = f"topologySpreadConstraints {item.get('whenUnsatisfiable')}"
        selects_self = selects(selector, workload.labels)
        yield Term(
            item,
            f"{CONSTRAINTS}[{index}]",
            description,
            hard,
            selector,
            selects_self,
            revision in keys,
        )

    anti = (workload.pod.get("affinity") or {}).get("podAntiAffinity") or {}
    weighted = anti.get("preferredDuringSchedulingIgnoredDuringExecution") or []
    preferred = [entry.get("podAffinityTerm") or {} for entry in weighted]
    for name, items in (("required", anti.get(REQUIRED) or []), ("preferred", preferred)):
        for item in items:
            selector = affinity_selector(workload, item)
            selects_self = selects(selector, workload.labels)
            yield Term(
                item,
                ANTI_AFFINITY,
                f"podAntiAffinity {name}",
                name == "required",
                selector,
                selects_self,
            )


def required_terms(workload: Workload) -> list[Term]:
    """The terms that the scheduler enforces. A host port works like anti-affinity over nodes."""
    port = Term(
        {"topologyKey": HOST},
        "spec.template.spec.containers",
        "hostPort",
        True,  # noqa: FBT003
        None,
        True,  # noqa: FBT003
    )
    return [term for term in terms_of(workload) if term.hard] + [port] * bool(workload.host_ports)


def described(term: Term, replicas: int) -> str:
    """The description of a term, with its maxSkew if that is too high to have an effect."""
    if term.hard and term.max_skew >= replicas:
        return f"{term.description} with maxSkew {term.max_skew}, for {replicas} replicas,"
    return term.description


def own_labels(workload: Workload) -> str:
    """The workload's selector; other labels of its pods, such as a version, may change."""
    return text(workload.spec.get("selector") or {"matchLabels": workload.labels})


def affinity_selector(workload: Workload, term: Object) -> Object | None:
    """The selector of a pod affinity term; None where the term is about other namespaces alone. Of a namespace's
    labels only its name is known here, so a namespaceSelector counts as matching by all others."""
    names = term.get("namespaces") or []
    selector = term.get("namespaceSelector")
    if selector is None:
        own_namespace = not names
    else:
        by_name = {
            "matchLabels": {
                key: value
                for key, value in (selector.get("matchLabels") or {}).items()
                if key == _NAME
            },
            "matchExpressions": [
                rule for rule in selector.get("matchExpressions") or [] if rule.get("key") == _NAME
            ],
        }
        own_namespace = selects(by_name, {_NAME: workload.namespace})

    if own_namespace or workload.namespace in names:
        return term.get("labelSelector")
    return None

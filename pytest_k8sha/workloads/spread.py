"""The spread of replicas: the constraints of the manifest, and the placement by the scheduler."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.kube.selectors import selects, text
from pytest_k8sha.workloads.budgets import bound, desired_healthy
from pytest_k8sha.workloads.model import ALONE, HOST, ZONE, RuleResult, is_ready
from pytest_k8sha.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from pytest_k8sha.workloads.model import Inventory, Object, Workload

PLACES = {HOST: "node", ZONE: "zone"}

_NAME = "kubernetes.io/metadata.name"

UNKNOWN = "?"
"""The place of pods whose node is not known, or lacks the label that says where it is."""


def _constraints(workload: Workload, key: str, replicas: int) -> Iterator[tuple[str, bool, Object | None]]:
    """The constraints on ``key`` of the workload's pods: a description, whether the constraint binds, and its selector.
    A maxSkew of ``replicas`` or more does not bind."""
    for item in workload.pod.get("topologySpreadConstraints") or []:
        if item.get("topologyKey") == key:
            how, skew = f"topologySpreadConstraints {item.get('whenUnsatisfiable')}", int(item.get("maxSkew") or 1)
            hard = item.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule"
            if hard and skew >= replicas:
                how, hard = f"{how} with maxSkew {skew}, for {replicas} replicas,", False
            yield how, hard, _counted(workload, item)
    anti = (workload.pod.get("affinity") or {}).get("podAntiAffinity") or {}
    for term in anti.get("requiredDuringSchedulingIgnoredDuringExecution") or []:
        if term.get("topologyKey") == key:
            yield "podAntiAffinity required", True, _repelled(workload, term)
    for weighted in anti.get("preferredDuringSchedulingIgnoredDuringExecution") or []:
        term = weighted.get("podAffinityTerm") or {}
        if term.get("topologyKey") == key:
            yield "podAntiAffinity preferred", False, _repelled(workload, term)


def _counted(workload: Workload, constraint: Object) -> Object | None:
    """The selector of the pods that a spread constraint counts. An empty one counts no pod, unless ``matchLabelKeys``
    adds a label to it (``countPodsMatchSelector``)."""
    selector: Object | None = constraint.get("labelSelector")
    revision = "pod-template-hash" if workload.kind == "Deployment" else "controller-revision-hash"
    added = {*workload.labels, revision} & {*(constraint.get("matchLabelKeys") or ())}
    return selector if added or any((selector or {}).values()) else None


def _repelled(workload: Workload, term: Object) -> Object | None:
    """The selector of an anti-affinity term; None where the term is about other namespaces alone. Of a namespace's
    labels only its name is known here, so a namespaceSelector counts as matching by all others."""
    names, selector = term.get("namespaces") or [], term.get("namespaceSelector")
    if selector is None:
        at_home = not names
    else:
        by_name = {
            "matchLabels": {key: value for key, value in (selector.get("matchLabels") or {}).items() if key == _NAME},
            "matchExpressions": [rule for rule in selector.get("matchExpressions") or [] if rule.get("key") == _NAME],
        }
        at_home = selects(by_name, {_NAME: workload.namespace})
    return term.get("labelSelector") if at_home or workload.namespace in names else None


def spread_constraints(inventory: Inventory) -> Iterator[RuleResult]:
    """Each workload of two or more replicas has a binding constraint to spread over nodes and over zones, with a
    selector that matches its own pods."""
    return _over_places(inventory, lambda workload, *domain: _wish(workload, inventory.wanted(workload), *domain))


def _over_places(inventory: Inventory, judge: Callable[[Workload, str, str], RuleResult]) -> Iterator[RuleResult]:
    """Yields the result of ``judge`` for each workload with several replicas, for nodes, and for zones where the
    cluster has two. Other workloads are skipped with the reason."""
    zoned = _zoned(inventory)
    for workload in inventory.scalable:
        if inventory.wanted(workload) < 2:
            yield RuleResult(str(workload), None, "one replica cannot be spread (see AVL-WRK-001)")
            continue
        for key, domain in PLACES.items():
            if key == ZONE and not zoned:
                yield RuleResult(f"{workload} over zones", None, "the cluster has fewer than two zones")
                continue
            yield judge(workload, key, domain)
    yield from left_out(inventory)


def _zoned(inventory: Inventory) -> bool:
    """Whether the cluster has two zones, including zones that are down or cordoned."""
    return len(set(inventory.domains_by_node(ZONE).values())) >= 2


def _wish(workload: Workload, replicas: int, key: str, domain: str) -> RuleResult:
    constraints = list(_constraints(workload, key, replicas))
    mine = [(how, hard) for how, hard, selector in constraints if selects(selector, workload.labels)]
    hard = [how for how, binding in mine if binding]
    if hard:
        observation = hard[0]
    elif mine:
        observation = f"{mine[0][0]} is a preference: all replicas may share one {domain}"
    elif constraints:
        selectors = "; ".join(
            f"{how} selects {text(selector) if selector else 'no pod of its namespace'}"
            for how, _, selector in constraints
        )
        observation = f"its selector does not match the workload's own pods, so it has no effect: {selectors}"
    else:
        observation = f"no constraint spreads it over {domain}s"
    return RuleResult(
        f"{workload} over {domain}s",
        ok=bool(hard),
        seen=observation,
        rule=f"replicas are spread over {domain}s by a constraint that binds the scheduler",
        remedy=f"add to spec.template.spec.topologySpreadConstraints: topologyKey: {key}, maxSkew: 1, "
        "whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, "
        f"labelSelector: {text({'matchLabels': workload.labels})}",
        field="spec.template.spec.topologySpreadConstraints",
    )


def replaceable(inventory: Inventory) -> Iterator[RuleResult]:
    """A binding spread leaves room for the replacement of a lost replica.

    The nodes of a lost zone stay registered. With the default ``nodeTaintsPolicy: Ignore`` such a zone counts as one
    with no pod, so that each other zone takes ``maxSkew`` replicas at most; so it is with fewer zones left than
    ``minDomains``. Required anti-affinity needs one place more than there are replicas.
    """
    for workload in inventory.scalable:
        replicas = inventory.wanted(workload)
        if replicas < 2:
            yield RuleResult(str(workload), None, "one replica cannot be spread (see AVL-WRK-001)")
            continue
        replicas = max(replicas, workload.replicas)  # an autoscaler may be above its minimum
        findings = [*_skewed(inventory, workload, replicas), *_crowded(inventory, workload, replicas)]
        yield from findings or [RuleResult(str(workload), ok=True, seen="a lost replica can be placed elsewhere")]


def _skewed(inventory: Inventory, workload: Workload, replicas: int) -> Iterator[RuleResult]:
    for index, item in enumerate(workload.pod.get("topologySpreadConstraints") or []):
        hard = item.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule"
        honors, least = item.get("nodeTaintsPolicy") == "Honor", int(item.get("minDomains") or 1)
        if not hard or (honors and least == 1) or not selects(_counted(workload, item), workload.labels):
            continue
        key, skew = item.get("topologyKey", ""), int(item.get("maxSkew") or 1)
        domain, left = PLACES.get(key, key), len(inventory.room(workload, key)) - 1
        if left * skew >= replicas:
            continue
        if honors and 0 <= left < least:
            field = f"spec.template.spec.topologySpreadConstraints[{index}].minDomains"
            yield RuleResult(
                f"{workload} over {domain}s",
                ok=False,
                seen=f"minDomains {least} with maxSkew {skew}: the {domain}s that a loss leaves take {left * skew} of "
                f"{replicas} replicas, and the others stay Pending",
                rule="a binding spread leaves room for the replacement of a lost replica",
                remedy=f"lower {field} to {max(1, left)}, or add {domain}s",
                field=field,
            )
        elif not honors:
            yield RuleResult(
                f"{workload} over {domain}s",
                ok=False,
                seen=f"nodeTaintsPolicy {item.get('nodeTaintsPolicy', 'Ignore')} with maxSkew {item.get('maxSkew')}: "
                f"a lost {domain} still counts as an empty one, and replacements stay Pending until it is back",
                rule="a binding spread leaves room for the replacement of a lost replica",
                remedy=f"set spec.template.spec.topologySpreadConstraints[{index}].nodeTaintsPolicy: Honor",
                field=f"spec.template.spec.topologySpreadConstraints[{index}].nodeTaintsPolicy",
            )


def _crowded(inventory: Inventory, workload: Workload, replicas: int) -> Iterator[RuleResult]:
    anti = (workload.pod.get("affinity") or {}).get("podAntiAffinity") or {}
    for term in anti.get("requiredDuringSchedulingIgnoredDuringExecution") or []:
        key = term.get("topologyKey", "")
        domain_count = len(inventory.room(workload, key))
        # Where no node has the label, the term keeps no two pods apart.
        if (
            selects(_repelled(workload, term), workload.labels)
            and inventory.domains_by_node(key)
            and domain_count <= replicas
        ):
            domain = PLACES.get(key, key)
            yield RuleResult(
                f"{workload} over {domain}s",
                ok=False,
                seen=f"required anti-affinity and {replicas} replicas need {replicas + 1} {domain}s to replace a lost "
                f"one; there are {domain_count} that take it",
                rule="a binding spread leaves room for the replacement of a lost replica",
                remedy="use spec.template.spec.topologySpreadConstraints with nodeTaintsPolicy: Honor instead, or add "
                f"{domain}s",
                field="spec.template.spec.affinity.podAntiAffinity",
            )


def placed(inventory: Inventory, workload: Workload, key: str) -> Counter[str]:
    """The number of ready pods of a workload by node name or zone; `UNKNOWN` counts those without the label."""
    where = inventory.domains_by_node(key)
    ready = [pod for pod in inventory.pods_of(workload) if is_ready(pod)]
    return Counter(where.get(pod["spec"].get("nodeName", ""), UNKNOWN) for pod in ready)


def placement(inventory: Inventory) -> Iterator[RuleResult]:
    """Workloads of two or more replicas run on two nodes and, where the cluster has them, in two zones."""

    def judge(workload: Workload, key: str, domain: str) -> RuleResult:
        counts = placed(inventory, workload, key)
        domain_count = len(counts.keys() - {UNKNOWN})
        if domain_count < 2 and counts[UNKNOWN]:
            return _open(f"{workload} over {domain}s", counts, key)
        return RuleResult(
            f"{workload} over {domain}s",
            ok=domain_count >= 2,
            seen=f"{counts.total()} of {workload.replicas} replicas are ready: {_listed(counts)}",
            rule=f"the replicas of a workload run on two {domain}s or more",
            remedy=f"spread them (spec.template.spec.topologySpreadConstraints, topologyKey: {key}, "
            "whenUnsatisfiable: DoNotSchedule), remove a spec.template.spec.nodeSelector or nodeName that ties "
            "them to one place, then restart the rollout so that they are placed anew",
            cause=f"its ready replicas share one {domain}" if domain_count else "no replica is ready",
        )

    return _over_places(inventory, judge)


def losses(inventory: Inventory) -> Iterator[RuleResult]:
    """After the loss of any node or zone, the ``minAvailable`` of the budget and at least one replica remain ready.
    Reports each workload once, with its worst loss."""
    zoned = _zoned(inventory)
    for workload in inventory.scalable:
        if inventory.must_run_alone(workload):
            yield RuleResult(str(workload), None, ALONE)
            continue
        need, why = _need(inventory, workload)
        for key, domain in PLACES.items():
            if key == ZONE and not zoned:
                yield RuleResult(f"{workload} without a zone", None, "the cluster has fewer than two zones")
                continue
            counts = placed(inventory, workload, key)
            total, unknown = counts.total(), counts[UNKNOWN]
            domain_counts = [(count, name) for name, count in counts.items() if name != UNKNOWN]
            lost, worst = max(domain_counts, default=(0, UNKNOWN))
            subject = f"{workload} without {domain} {worst}" if domain_counts else f"{workload} without one {domain}"
            if total - lost >= need > total - lost - unknown:  # it depends on where the others are
                yield replace(_open(subject, counts, key), name=f"{workload} without one {domain}")
                continue
            remaining = f"{'fewer' if total > lost else 'no'} ready replicas would remain, {need} must ({why})"
            yield RuleResult(
                subject,
                ok=total - lost >= need,
                seen=f"{total - lost} of {total} ready replicas would remain, {need} must ({why}); "
                f"now {_listed(counts)}",
                rule=f"the loss of one {domain} leaves as many ready replicas as the service needs",
                remedy=f"run more replicas (spec.replicas) and spread them over {domain}s "
                f"(spec.template.spec.topologySpreadConstraints, topologyKey: {key})",
                name=f"{workload} without one {domain}",
                cause=remaining if total else "no replica is ready",
            )
    yield from left_out(inventory)


def _open(subject: str, counts: Counter[str], key: str) -> RuleResult:
    reason = f"{_listed(counts)}: label the nodes with {key}, without which it is not known where those pods are"
    return RuleResult(subject, ok=None, seen=reason, open=True)


def _need(inventory: Inventory, workload: Workload) -> tuple[int, str]:
    """The number of replicas that the service requires. ``maxUnavailable`` limits drains and does not count here."""
    for budget in inventory.budgets_of(workload):
        if (budget.get("spec") or {}).get("minAvailable") is not None:
            least = desired_healthy(budget, inventory.wanted(workload))
            if least > 1:
                return least, f"{bound(budget)} of PodDisruptionBudget {budget['metadata']['name']}"
    return 1, "a service needs one"


def _listed(counts: Counter[str]) -> str:
    return ", ".join(f"{count} on {domain}" for domain, count in sorted(counts.items())) or "none anywhere"


# Names of earlier releases.
wishes = spread_constraints

"""Turns outcomes into findings, and into the tables from which reports draw the heat map."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.finding import Subject, ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.whatif import verdicts
from pytest_k8sha.whatif.outcomes import CAPACITY, Effect, Outcome

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge

_CONTROL_PLANE = Subject(ObjectRef.for_name("control plane"))
_NODE_CAPACITY = Subject(ObjectRef.for_name("node capacity"))
_SPARE_NODES = "add nodes that the pods can use, spread over the zones"
_REMEDIES = {
    CAPACITY: f"{_SPARE_NODES}; or lower the requests of pods that use less than they request",
    verdicts.COLOCATED: "if a node selector, pod affinity or a shared ReadWriteOnce volume keeps the replicas "
    "together, change that first, or new pods stay Pending; then add topologySpreadConstraints for nodes and zones "
    "to the pod template (see AVL-SPR-001)",
    "budget-not-counted": "set spec.minAvailable to a number, which needs no scale subresource, and remove "
    "spec.maxUnavailable",
    "control-plane": "run three control plane nodes and three etcd members, each in a different zone, and repair "
    "those that are not ready",
    "eviction-blocked": "run more replicas than the budget requires, and do not use maxUnavailable: 0 or "
    "minAvailable: 100% (see AVL-PDB-002)",
    "missing-reference": "restore the missing object or key before any pod of the workload is deleted",
    "no-controller": "run the pod from a Deployment or StatefulSet",
    "node-name": "replace nodeName with a nodeSelector that several nodes match",
    "ordered-start": "repair the pod that is not ready before any other pod of the StatefulSet is deleted",
    "overlapping-budgets": "keep only one PodDisruptionBudget for these pods",
    "quota": "raise the quota to at least the current usage",
    "rejected": "resolve the reason that admission gives before any pod of the workload is deleted",
    "replacement-not-ready": "resolve the cause that keeps the new pod from running; do not remove the budget, since "
    "it prevents an outage",
    "tolerates-lost-node": "tolerate node.kubernetes.io/unreachable only with the effect NoExecute and "
    "tolerationSeconds, and give every toleration a key",
    "too-few-nodes": "add nodes of the pools and sizes that the finding names, in every zone, until the check passes",
    "topology-spread": "set nodeTaintsPolicy: Honor in the topology spread constraint, so that lost nodes do not "
    "count, and keep minDomains below the number of domains",
    "unhealthy-pods": "repair the pods that are not ready before you drain",
    "unschedulable": "resolve the reason that the scheduler gives before any pod of the workload is deleted",
    "volume-topology": "replicate the data to other zones, in the application or with a regional storage class; do "
    "not delete a claim to move a pod, since that can delete its data",
    "webhook-unavailable": "spread the replicas of the webhook over nodes and zones, and exclude its own namespace "
    "with a namespaceSelector",
}


class _Problem(NamedTuple):
    subject: str
    verdict: Verdict
    code: str
    sentence: str
    rank: float
    """The lowest is the worst."""
    related: tuple[ObjectRef, ...] = ()
    field: str = ""


def report(judge: Judge, outcomes: Sequence[Outcome], workloads: Collection[str], namespaces: Collection[str]) -> None:
    """One finding for each object and cause, which describes its worst scenario. With ``namespaces``, the objects of
    other namespaces are left out. A name that is not a `Subject` has no object, and is never left out."""

    def is_selected(subject: str) -> bool:
        ref = ref_of(subject)
        return not namespaces or ref is None or ref.namespace in namespaces

    groups: defaultdict[tuple[str, Verdict, str], list[_Problem]] = defaultdict(list)
    effects = [(outcome, e) for outcome in outcomes for e in outcome.effects.values() if is_selected(e.workload)]
    scenarios = []
    for outcome in outcomes:
        problems = sorted(_problems(outcome, is_selected), key=lambda p: (p.verdict is not Verdict.FAILED, p.rank))
        scenarios.append(_scenario_row(outcome, problems))
        for problem in problems:
            groups[problem[:3]].append(problem)
        for blocker in outcome.blockers:
            if blocker.handled and is_selected(blocker.subject):
                judge.skip(
                    blocker.subject,
                    f"it refuses an eviction on the copy, but {blocker.condition}",
                    related=blocker.related,
                )
    for (subject, verdict, code), problems in groups.items():
        first = min(problems, key=lambda problem: problem.rank)
        text = _observation(subject, first.sentence) + (
            f" (worst of {len(problems)} scenarios)" if problems[1:] else ""
        )
        if verdict is Verdict.FAILED:
            remedy, namespace = _REMEDIES.get(code, _SPARE_NODES), _namespace(subject)
            judge.bad(
                subject,
                seen=text,
                code=code,
                remedy=remedy,
                namespace=namespace,
                related=first.related,
                field=first.field,
            )
        else:
            judge.unsure(subject, text, related=first.related)
    worst = {e.workload: (o, e) for o, e in sorted(effects, key=lambda pair: (-pair[1].after, -pair[1].lowest))}
    for workload in sorted({*filter(is_selected, workloads)} - {subject for subject, _, _ in groups}):
        text = _observation(workload, verdicts.describe(*worst[workload])) if workload in worst else "it loses no pod"
        if risks := [outcome for outcome in outcomes if workload in outcome.other_victims]:
            _report_preemption_risk(judge, workload, risks)
        else:
            judge.ok(workload, text)
    judge.table("whatif", [_effect_row(outcome, effect) for outcome, effect in effects])
    judge.table("whatif scenarios", scenarios)


def _report_preemption_risk(judge: Judge, workload: str, outcomes: Sequence[Outcome]) -> None:
    remaining, ready, setting = min((*o.other_victims[workload], verdicts.setting(o.scenario)) for o in outcomes)
    reason = "the scheduler preempts pods, and may choose other victims than on the copy"
    text = _observation(workload, f"{setting}, it may keep only {remaining} of {ready} ready pods: {reason}")
    (judge.ok if 2 * remaining > ready else judge.unsure)(workload, text)


def _problems(outcome: Outcome, is_selected: Callable[[str], bool]) -> Iterator[_Problem]:
    setting = verdicts.setting(outcome.scenario)
    if outcome.control_plane:
        sentence = f"{setting}, the control plane is down: {outcome.control_plane}"
        yield _Problem(_CONTROL_PLANE, Verdict.FAILED, "control-plane", sentence, -2)
    if outcome.control_plane_uncertainty:
        sentence = f"{setting}, the control plane may be down: {outcome.control_plane_uncertainty}"
        yield _Problem(_CONTROL_PLANE, Verdict.INCONCLUSIVE, "control-plane", sentence, -2)
    for blocker in outcome.blockers:
        if not blocker.handled and is_selected(blocker.subject):
            verdict = Verdict.INCONCLUSIVE if blocker.condition else Verdict.FAILED
            sentence = verdicts.describe_blocker(outcome.scenario, blocker)
            yield _Problem(blocker.subject, verdict, blocker.cause.code, sentence, -1, blocker.related, blocker.field)
    effects = [effect for effect in outcome.effects.values() if is_selected(effect.workload)]
    for effect in effects:
        if (verdict := verdicts.verdict_of(effect)) is not Verdict.PASSED:
            sentence, rank = verdicts.describe(outcome, effect), (effect.after + 0.01) / effect.before
            yield _Problem(effect.workload, verdict, verdicts.code_of(effect), sentence, rank)
    is_affected = any(e.order_dependent or (e.cause and e.cause.code == CAPACITY) for e in effects)
    if is_affected and (shortage := outcome.shortage):
        verdict = Verdict.INCONCLUSIVE if shortage.mitigation else Verdict.FAILED
        sentence = f"{setting}, {verdicts.describe_shortage(shortage)}"
        yield _Problem(_NODE_CAPACITY, verdict, "too-few-nodes", sentence, 2 + 1 / shortage.pods)


def _scenario_row(outcome: Outcome, problems: Sequence[_Problem]) -> dict[str, Any]:
    sentences = [problem.sentence for problem in problems[:1]]
    if outcome.shortage and any(problem.code == "too-few-nodes" for problem in problems[1:]):
        mitigation = "" if outcome.shortage.mitigation in sentences[0] else outcome.shortage.mitigation
        shortage = verdicts.describe_shortage(replace(outcome.shortage, like=(), mitigation=mitigation))
        is_related = problems[0].code in {CAPACITY, "replacement-not-ready"}
        sentences.append(shortage if is_related else f"In addition, {shortage}")
    return {
        "scenario": outcome.scenario.name,
        "action": outcome.scenario.action,
        "nodes": len(outcome.scenario.nodes),
        "verdict": str(problems[0].verdict if problems else Verdict.PASSED),
        "summary": " ".join(f"{sentence}." for sentence in sentences),
    }


def _effect_row(outcome: Outcome, effect: Effect) -> dict[str, Any]:
    webhooks = f"; webhooks assumed to admit the new pods: {', '.join(effect.webhooks)}" if effect.webhooks else ""
    return {
        "scenario": outcome.scenario.name,
        "action": outcome.scenario.action,
        "workload": str(effect.workload),
        "namespace": _namespace(effect.workload),
        "before": effect.before,
        "lowest": effect.lowest,
        "after": effect.after,
        "verdict": str(verdicts.verdict_of(effect)),
        "reason": f"it {verdicts.consequence(effect)}{webhooks}",
    }


def _observation(subject: str, sentence: str) -> str:
    """The sentence as it follows its subject in a finding."""
    return sentence[0].lower() + (sentence[1:].replace(subject, "it", 1) if "/" in subject else sentence[1:])


def _namespace(subject: str) -> str:
    return ref.namespace if (ref := ref_of(subject)) else ""

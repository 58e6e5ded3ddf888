"""Turns outcomes into findings, and into the tables from which reports draw the heat map."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.finding import Subject, ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.whatif import verdicts
from pytest_k8sha.whatif.outcomes import CAPACITY, Blocker, Effect, Outcome

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge

_CONTROL_PLANE = Subject(ObjectRef.for_name("control plane"))
_NODE_CAPACITY = Subject(ObjectRef.for_name("node capacity"))
REMEDIES = {
    CAPACITY: "add nodes that the pods can use, spread over the zones; or lower requests that exceed the real usage",
    verdicts.COLOCATED: "if a node selector, pod affinity or a shared ReadWriteOnce volume keeps the replicas "
    "together, change that first, or new pods stay Pending; then add topologySpreadConstraints for nodes and zones "
    "to the pod template (see AVL-SPR-001)",
    "budget-not-counted": "exclude the pods of Jobs from spec.selector, if it selects any; otherwise set "
    "spec.minAvailable to a number, which needs no scale subresource, and remove spec.maxUnavailable",
    "control-plane": "run three control plane nodes and three etcd members, each in a different zone, and repair "
    "those that are not ready",
    "eviction-blocked": "set spec.maxUnavailable: 1, and remove spec.minAvailable. A single replica is then down "
    "during a drain; one that keeps data needs replication with failover to avoid that",
    "host-port": "add nodes on which its host port is free, or replace the host port with a Service",
    "missing-reference": "restore the missing object or key before any pod of the workload is deleted",
    "no-controller": "run the pod from a Deployment or StatefulSet",
    "node-affinity": "add nodes in several zones that match its nodeSelector, node affinity and tolerations",
    "node-name": "replace nodeName with a nodeSelector that several nodes match",
    "ordered-start": "repair the pod that is not ready before any other pod of the StatefulSet is deleted",
    "overlapping-budgets": "keep only one PodDisruptionBudget for these pods",
    "pod-affinity": "spread the pods that its pod affinity selects over nodes and zones, or make the rule preferred",
    "pod-anti-affinity": "add nodes or zones, whichever the rule's topologyKey names, or make the rule preferred",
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
    "volume-topology": "set up replication to another zone with automatic failover, or use a regional storage class. "
    "More replicas alone do not copy the data, and deleting a claim to move a pod can delete it",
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
    remedy: str = ""


def report(
    judge: Judge,
    outcomes: Sequence[Outcome],
    workloads: Collection[str],
    namespaces: Collection[str],
) -> None:
    """One finding for each object and cause, which describes its worst scenario. With ``namespaces``, the objects of
    other namespaces are left out. A name that is not a `Subject` has no object, and is never left out."""

    def is_selected(subject: str) -> bool:
        ref = ref_of(subject)
        return not namespaces or ref is None or ref.namespace in namespaces

    groups: defaultdict[tuple[str, Verdict, str], list[_Problem]] = defaultdict(list)
    effects = [
        (outcome, e)
        for outcome in outcomes
        for e in outcome.effects.values()
        if is_selected(e.workload)
    ]
    scenarios = []
    rows = [_effect_row(outcome, effect) for outcome, effect in effects]
    for outcome in outcomes:
        problems = sorted(
            _problems(outcome, is_selected), key=lambda p: (p.verdict is not Verdict.FAILED, p.rank)
        )
        scenarios.append(_scenario_row(outcome, problems))
        for problem in problems:
            groups[problem[:3]].append(problem)

        for blocker in (blocker for blocker in outcome.blockers if is_selected(blocker.subject)):
            if blocker.handled:
                judge.skipped(
                    blocker.subject,
                    blocker.condition,
                    code=blocker.cause.code,
                    related=blocker.related,
                )
            elif blocker.refused[0]:
                rows.append(_blocker_row(outcome, blocker))

    for (subject, verdict, code), problems in groups.items():
        first = min(problems, key=lambda problem: problem.rank)
        worst_of = f" (worst of {len(problems)} scenarios)" if problems[1:] else ""
        text = _observation(subject, first.sentence) + worst_of
        if verdict is Verdict.FAILED:
            remedy = first.remedy or REMEDIES.get(code, "")
            owner = judge.within(_namespace(subject))
            owner.failed(
                subject,
                seen=text,
                code=code,
                remedy=remedy,
                related=first.related,
                field=first.field,
            )
        else:
            judge.inconclusive(subject, text, code=code, related=first.related)

    worst = {
        e.workload: (o, e)
        for o, e in sorted(effects, key=lambda pair: (-pair[1].after, -pair[1].lowest))
    }
    for workload in sorted(
        {*filter(is_selected, workloads)} - {subject for subject, _, _ in groups}
    ):
        text = (
            _observation(workload, verdicts.describe(*worst[workload]))
            if workload in worst
            else "it loses no pod"
        )
        risks = [outcome for outcome in outcomes if workload in outcome.other_victims]
        if risks:
            _report_preemption_risk(judge, workload, risks)
        else:
            judge.passed(workload, text)

    judge.table("whatif", rows)
    judge.table("whatif scenarios", scenarios)


def _report_preemption_risk(judge: Judge, workload: str, outcomes: Sequence[Outcome]) -> None:
    remaining, ready, setting = min(
        (*o.other_victims[workload], verdicts.setting(o.scenario)) for o in outcomes
    )
    reason = "the scheduler preempts pods, and may choose other victims than on the copy"
    text = _observation(
        workload, f"{setting}, it may keep only {remaining} of {ready} ready pods: {reason}"
    )
    (judge.passed if 2 * remaining > ready else judge.inconclusive)(workload, text)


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
            details = blocker.related, blocker.field, blocker.cause.remedy
            yield _Problem(blocker.subject, verdict, blocker.cause.code, sentence, -1, *details)

    effects = [effect for effect in outcome.effects.values() if is_selected(effect.workload)]
    for effect in effects:
        verdict = verdicts.verdict_of(effect)
        if verdict is not Verdict.PASSED:
            sentence = verdicts.describe(outcome, effect)
            rank = (effect.after + 0.01) / effect.before
            code = verdicts.code_of(effect)
            remedy = effect.cause.remedy if effect.cause and effect.cause.code == code else ""
            yield _Problem(effect.workload, verdict, code, sentence, rank, remedy=remedy)

    is_affected = any(e.order_dependent or (e.cause and e.cause.code == CAPACITY) for e in effects)
    if is_affected and (shortage := outcome.shortage):
        verdict = Verdict.INCONCLUSIVE if shortage.mitigation else Verdict.FAILED
        sentence = f"{setting}, {verdicts.describe_shortage(shortage)}"
        yield _Problem(_NODE_CAPACITY, verdict, "too-few-nodes", sentence, 2 + 1 / shortage.pods)


def _scenario_row(outcome: Outcome, problems: Sequence[_Problem]) -> dict[str, Any]:
    sentences = [problem.sentence for problem in problems[:1]]
    if outcome.shortage and any(problem.code == "too-few-nodes" for problem in problems[1:]):
        mitigation = (
            "" if outcome.shortage.mitigation in sentences[0] else outcome.shortage.mitigation
        )
        shortage = verdicts.describe_shortage(
            replace(outcome.shortage, like=(), mitigation=mitigation)
        )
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
    webhooks = (
        f"; webhooks assumed to admit the new pods: {', '.join(effect.webhooks)}"
        if effect.webhooks
        else ""
    )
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
        "blocker": "",
    }


def _blocker_row(outcome: Outcome, blocker: Blocker) -> dict[str, Any]:
    name, ready = blocker.refused
    return _effect_row(outcome, outcome.effects.get(name) or Effect(name, ready, ready, ready)) | {
        "verdict": str(Verdict.INCONCLUSIVE if blocker.condition else Verdict.FAILED),
        "reason": verdicts.describe_blocker(outcome.scenario, blocker),
        "blocker": str(blocker.subject),
    }


def _observation(subject: str, sentence: str) -> str:
    """The sentence as it follows its subject in a finding."""
    return sentence[0].lower() + (
        sentence[1:].replace(subject, "it", 1) if "/" in subject else sentence[1:]
    )


def _namespace(subject: str) -> str:
    return ref.namespace if (ref := ref_of(subject)) else ""

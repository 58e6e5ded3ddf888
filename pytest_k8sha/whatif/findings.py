"""Turns outcomes into findings, and into the tables from which reports draw the heat map."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.finding import RootCause, Subject, ref_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.whatif import verdicts
from pytest_k8sha.whatif.outcomes import (
    CAPACITY,
    LOST_ADDRESS,
    LOST_STORAGE,
    NOT_SELECTED,
    Blocker,
    Scenario,
    ScenarioOutcome,
    ServiceEffect,
    WorkloadEffect,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge

_CONTROL_PLANE = Subject(ObjectRef.for_name("control plane"))
_NODE_CAPACITY = Subject(ObjectRef.for_name("node capacity"))
REMEDIES = {
    CAPACITY: "add nodes that the pods can use, spread over the zones; or lower requests that exceed the real usage",
    verdicts.COLOCATED: "if a node selector, pod affinity or a shared ReadWriteOnce volume keeps the replicas "
    "together, change that first, or new pods stay Pending; then add topologySpreadConstraints for nodes and zones "
    "to the pod template (see AVL-SPR-001)",
    LOST_ADDRESS: "give the Service an address that does not belong to one node, such as that of a load balancer or a "
    "virtual IP, and point its clients to that",
    LOST_STORAGE: "copy the data to storage that does not depend on one node, such as a replicated file server, and "
    "mount that instead; keep the old volume until the copy is verified",
    NOT_SELECTED: "add the label or port that the Service needs to the pod template, before any pod of the workload "
    "is deleted",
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
"""The remedy for the code of each cause."""
_AS_PREFERENCE = "with ScheduleAnyway (DoNotSchedule leaves a member Pending until it has moved)"
_SEPARATE_MEMBERS = (
    f"if the members replicate their data, take a backup, spread them over zones {_AS_PREFERENCE}, and add or rebuild "
    "members in other zones, one at a time. If they do not, use a regional storage class. Deleting a claim can delete "
    "its data"
)


class _Problem(NamedTuple):
    """A failed or inconclusive result for one object in one scenario."""

    subject: str
    verdict: Verdict
    code: str
    sentence: str
    rank: float
    """The lowest is the worst."""
    related: tuple[ObjectRef, ...] = ()
    field: str = ""
    remedy: str = ""
    variant: str = ""
    title: str = ""
    caused_by: RootCause | None = None


def report(
    judge: Judge,
    outcomes: Sequence[ScenarioOutcome],
    workloads: Collection[str],
    namespaces: Collection[str],
) -> None:
    """Records one finding for each object and cause, which describes its worst scenario.

    With ``namespaces``, the objects of other namespaces are left out. A name that is not a `Subject` has no object,
    and is never left out.
    """

    def is_selected(subject: str) -> bool:
        ref = ref_of(subject)
        return not namespaces or ref is None or ref.namespace in namespaces

    effects = []
    for outcome in outcomes:
        effects += [(outcome, e) for e in outcome.effects.values() if is_selected(e.workload)]

    rows = [_effect_row(outcome, effect) for outcome, effect in effects]
    scenario_rows = []
    groups: defaultdict[tuple[str, Verdict, str], list[_Problem]] = defaultdict(list)
    for outcome in outcomes:
        problems = sorted(_problems(outcome, is_selected), key=_failed_and_worst_first)
        scenario_rows.append(_scenario_row(outcome, problems))
        for problem in problems:
            groups[problem.subject, problem.verdict, problem.code].append(problem)

        rows += [_service_row(outcome, effect) for effect in _services(outcome, is_selected)]
        for blocker in outcome.blockers:
            if not is_selected(blocker.subject):
                continue
            if blocker.handled:
                code = blocker.cause.code
                judge.skipped(
                    blocker.subject, blocker.condition, code=code, related=blocker.related
                )
                continue

            refused_workload, _ = blocker.refused
            if refused_workload:
                rows.append(_blocker_row(outcome, blocker))

    for problems in groups.values():
        _report_worst(judge, problems)

    with_problems = {subject for subject, _, _ in groups}
    without_problems = set(filter(is_selected, workloads)) - with_problems
    _report_survivors(judge, sorted(without_problems), outcomes, effects)

    judge.table("whatif", rows)
    judge.table("whatif scenarios", scenario_rows)


def _failed_and_worst_first(problem: _Problem) -> tuple[bool, float]:
    return problem.verdict is not Verdict.FAILED, problem.rank


def _report_worst(judge: Judge, problems: list[_Problem]) -> None:
    """Records the worst of the scenarios in which one object has the same problem."""
    worst = min(problems, key=lambda problem: problem.rank)
    subject = worst.subject
    text = _observation(subject, worst.sentence)
    if len(problems) > 1:
        text = f"{text} (worst of {len(problems)} scenarios)"

    if worst.verdict is not Verdict.FAILED:
        judge.inconclusive(subject, text, code=worst.code, related=worst.related)
        return

    judge.within(_namespace(subject)).failed(
        subject,
        seen=text,
        code=worst.code,
        remedy=worst.remedy or REMEDIES.get(worst.code, ""),
        related=worst.related,
        field=worst.field,
        variant=worst.variant,
        title=worst.title,
        caused_by=worst.caused_by,
    )


def _report_survivors(
    judge: Judge,
    workloads: list[str],
    outcomes: Sequence[ScenarioOutcome],
    effects: list[tuple[ScenarioOutcome, WorkloadEffect]],
) -> None:
    """Records the workloads that have no problem in any scenario, each with its worst one."""
    best_first = sorted(effects, key=lambda pair: (-pair[1].after, -pair[1].lowest))
    worst = {effect.workload: (outcome, effect) for outcome, effect in best_first}
    for workload in workloads:
        risks = [outcome for outcome in outcomes if workload in outcome.other_victims]
        if risks:
            _report_preemption_risk(judge, workload, risks)
        elif workload in worst:
            judge.passed(workload, _observation(workload, verdicts.describe(*worst[workload])))
        else:
            judge.passed(workload, "it loses no pod")


def _report_preemption_risk(
    judge: Judge, workload: str, outcomes: Sequence[ScenarioOutcome]
) -> None:
    """Passes a workload that keeps more than half of its pods whichever victims the scheduler chooses."""
    cases = [(*o.other_victims[workload], verdicts.setting(o.scenario)) for o in outcomes]
    remaining, ready, setting = min(cases)

    reason = "the scheduler preempts pods, and may choose other victims than on the copy"
    sentence = f"{setting}, it may keep only {remaining} of {ready} ready pods: {reason}"
    text = _observation(workload, sentence)
    if 2 * remaining > ready:
        judge.passed(workload, text)
    else:
        judge.inconclusive(workload, text)


def _problems(outcome: ScenarioOutcome, is_selected: Callable[[str], bool]) -> Iterator[_Problem]:
    """Yields the problems of one scenario.

    Their ranks put the control plane first (-2), then what blocks a drain (-1), then workloads by the share of replicas
    that remains (about 0 to 1), and last the lack of nodes (above 2).
    """
    setting = verdicts.setting(outcome.scenario)
    if outcome.control_plane:
        sentence = f"{setting}, the control plane is down: {outcome.control_plane}"
        title = f"{{object}} will lose the control plane with {outcome.scenario.name}: {outcome.control_plane}"
        problem = _Problem(_CONTROL_PLANE, Verdict.FAILED, "control-plane", sentence, -2)
        yield problem._replace(title=title, remedy=outcome.control_plane_remedy)

    if outcome.control_plane_uncertainty:
        sentence = f"{setting}, the control plane may be down: {outcome.control_plane_uncertainty}"
        yield _Problem(_CONTROL_PLANE, Verdict.INCONCLUSIVE, "control-plane", sentence, -2)

    for blocker in outcome.blockers:
        if not blocker.handled and is_selected(blocker.subject):
            verdict = Verdict.INCONCLUSIVE if blocker.condition else Verdict.FAILED
            sentence = verdicts.describe_blocker(outcome.scenario, blocker)
            details = blocker.related, blocker.field, blocker.cause.remedy
            problem = _Problem(blocker.subject, verdict, blocker.cause.code, sentence, -1, *details)
            yield problem._replace(caused_by=blocker.cause.root)

    effects = [effect for effect in outcome.effects.values() if is_selected(effect.workload)]
    for effect in effects:
        verdict = verdicts.verdict_of(effect)
        if verdict is not Verdict.PASSED:
            yield _workload_problem(outcome, effect, verdict)

    for service in _services(outcome, is_selected):
        yield _service_problem(outcome, service)

    is_affected = any(e.order_dependent or (e.cause and e.cause.code == CAPACITY) for e in effects)
    if is_affected and (shortage := outcome.shortage):
        verdict = Verdict.INCONCLUSIVE if shortage.mitigation else Verdict.FAILED
        sentence = f"{setting}, {verdicts.describe_shortage(shortage)}"
        yield _Problem(_NODE_CAPACITY, verdict, "too-few-nodes", sentence, 2 + 1 / shortage.pods)


def _services(outcome: ScenarioOutcome, is_selected: Callable[[str], bool]) -> list[ServiceEffect]:
    """Returns the worst effect on the ports of each Service that needs a finding or a row of its own."""
    worst: dict[str, ServiceEffect] = {}
    for effect in outcome.services:
        verdict = verdicts.service_verdict(effect)
        if verdict is Verdict.PASSED or verdicts.is_explained(effect):
            continue
        if is_selected(effect.service) and (
            verdict is Verdict.FAILED or effect.service not in worst
        ):
            worst[effect.service] = effect
    return list(worst.values())


def _service_problem(outcome: ScenarioOutcome, effect: ServiceEffect) -> _Problem:
    verdict = verdicts.service_verdict(effect)
    setting = verdicts.setting(outcome.scenario)
    sentence = f"{setting}, {effect.service} {verdicts.service_consequence(effect)}"
    rank = (effect.after + 0.01) / effect.before
    problem = _Problem(effect.service, verdict, verdicts.service_code(effect), sentence, rank)
    if not effect.cause:
        return problem

    if effect.cause.code == NOT_SELECTED:
        return problem._replace(title=f"{{object}} will lose endpoints: {effect.cause.text}")
    if effect.cause.code == LOST_ADDRESS:
        return problem._replace(title=f"{{object}} depends on its nodes: {effect.cause.text}")
    if effect.cause.code == "control-plane":
        return problem._replace(remedy=outcome.control_plane_remedy)
    return problem._replace(remedy=effect.cause.remedy, caused_by=effect.cause.root)


def _workload_problem(
    outcome: ScenarioOutcome, effect: WorkloadEffect, verdict: Verdict
) -> _Problem:
    sentence = verdicts.describe(outcome, effect)
    rank = (effect.after + 0.01) / effect.before
    code = verdicts.code_of(effect)
    problem = _Problem(effect.workload, verdict, code, sentence, rank)

    # It fails because all replicas stop at once, although an autoscaler may bring them back.
    if effect.mitigation and outcome.scenario.action == "lose":
        loss = f"the loss of {outcome.scenario.name}"
        title = f"{{object}} {{recovers|recover}} from {loss} only if an autoscaler adds a node"
        problem = problem._replace(title=title)

    # Members in several places probably replicate already, so what is wrong is where their volumes are.
    if code == "volume-topology" and effect.stateful and effect.after:
        remedy = _move_members(effect, outcome.scenario)
        return problem._replace(remedy=remedy, variant="uneven-volumes")

    has_members = effect.stateful and effect.before > 1
    if code == "volume-topology" and has_members:
        problem = problem._replace(remedy=_SEPARATE_MEMBERS)

    if code == "control-plane":
        return problem._replace(remedy=outcome.control_plane_remedy)
    if effect.cause and effect.cause.code == code:
        remedy = effect.cause.remedy or problem.remedy
        return problem._replace(remedy=remedy, caused_by=effect.cause.root)
    return problem


def _move_members(effect: WorkloadEffect, scenario: Scenario) -> str:
    """Returns the remedy for a workload whose volumes tie most of its pods to the lost nodes."""
    lost = effect.before - effect.after
    majority = effect.before // 2 + 1
    moves = majority - effect.after
    members = "one member" if moves == 1 else f"{moves} members, one at a time,"
    domain = "node" if scenario.by_node_name else "zone"
    place = f"on {scenario.name}" if scenario.by_node_name else f"in {scenario.name}"
    return (
        f"{lost} of its {effect.before} volumes are {place}: move {members} to a {domain} that has fewer, or to a new "
        f"one. First take a backup, and spread the pods over {domain}s {_AS_PREFERENCE}. Then replace the member as "
        "the application's manual describes: delete its claim only if the other members have all its data"
    )


def _scenario_row(outcome: ScenarioOutcome, problems: Sequence[_Problem]) -> dict[str, Any]:
    """Returns the row of a scenario, which names its worst problem and any lack of nodes. ``problems`` is sorted."""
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
        "subject": str(problems[0].subject) if problems and _namespace(problems[0].subject) else "",
    }


def _effect_row(outcome: ScenarioOutcome, effect: WorkloadEffect) -> dict[str, Any]:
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


def _service_row(outcome: ScenarioOutcome, effect: ServiceEffect) -> dict[str, Any]:
    counts = WorkloadEffect(effect.service, effect.before, effect.lowest, effect.after)
    return _effect_row(outcome, counts) | {
        "verdict": str(verdicts.service_verdict(effect)),
        "reason": f"it {verdicts.service_consequence(effect)}",
    }


def _blocker_row(outcome: ScenarioOutcome, blocker: Blocker) -> dict[str, Any]:
    name, ready = blocker.refused
    effect = outcome.effects.get(name) or WorkloadEffect(name, ready, ready, ready)
    return _effect_row(outcome, effect) | {
        "verdict": str(Verdict.INCONCLUSIVE if blocker.condition else Verdict.FAILED),
        "reason": verdicts.describe_blocker(outcome.scenario, blocker),
        "blocker": str(blocker.subject),
    }


def _observation(subject: str, sentence: str) -> str:
    """Returns the sentence as it follows its subject in a finding."""
    rest = sentence[1:]
    if "/" in subject:  # the name of an object, unlike "control plane"
        rest = rest.replace(subject, "it", 1)
    return sentence[0].lower() + rest


def _namespace(subject: str) -> str:
    ref = ref_of(subject)
    return ref.namespace if ref else ""

"""Checks that each tenant's pods are isolated in both directions, and that each node enforces this."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import holds, suspects
from pytest_k8sha.checks.tenancy.network_isolation.network_policies import tenant_pods
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.connections.reach.conclusion import KINDNET_REMEDY
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.connectivity_matrix import Expected, Route
from pytest_k8sha.models.network.evaluate import default_action, is_subject_to_policies, selects
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.network.connectivity_matrix import Cell
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.network.rules import Rules

DEFAULT_DENY = (
    "first allow DNS and the connections that the pods use today, because all other traffic is dropped at once; then "
    "add a NetworkPolicy with podSelector {}, both policyTypes and no rules"
)


def judge_isolation(judge: Judge, survey: Survey) -> None:
    """A NetworkPolicy selects each pod, or an admin policy denies its traffic, or its packets were dropped."""
    groups = [(tenant, survey.probes.pods[namespace]) for namespace, tenant in survey.owner.items()]
    groups += [
        (owner.name, [pod]) for owner in survey.tenants for pod in tenant_pods(survey, owner)[1:]
    ]
    for tenant, pods in groups:
        for direction in DIRECTIONS:
            subject = f"tenant {tenant}, {direction.lower()} of {pods[0].namespace.name}"
            _judge_pods(judge, survey, subject, pods, direction)


def _judge_pods(
    judge: Judge, survey: Survey, subject: str, pods: Sequence[Pod], direction: Direction
) -> None:
    judge = about_namespace(judge, pods[0].namespace.name)
    not_isolated = [pod for pod in pods if not _is_isolated(survey.rules, pod, direction)]
    overruling = survey.rules.unevaluated_in(pods[0].namespace, direction)
    overruling = [
        policy
        for policy in overruling
        if not policy.external and (not_isolated or policy.can_allow)
    ]
    if not not_isolated and not overruling:
        judge.passed(subject, "a policy isolates every pod")
        return

    if not_isolated:
        text = f"no policy isolates {', '.join(map(str, not_isolated))}"
    else:
        text = "a policy isolates every pod"
    if overruling:
        text = f"{text}; not evaluated: {unevaluated.names(overruling)}"

    # The evaluated policies do not prove isolation, so the packets decide.
    dropped = _were_packets_dropped(survey, not_isolated or pods, direction)
    if dropped:
        judge.passed(
            subject, f"all packets between its pods and another namespace were dropped ({text})"
        )
    elif not_isolated and (dropped is False or not overruling):
        name = f"Namespace {pods[0].namespace.name} {direction.lower()}"
        judge.failed(subject, seen=text, remedy=DEFAULT_DENY, name=name, code="not-isolated")
    else:
        judge.inconclusive(subject, text)


def _is_isolated(rules: Rules, pod: Pod, direction: Direction) -> bool:
    """Returns whether a NetworkPolicy selects the pod, or admin policies deny it by default."""
    if any(selects(policy, pod) and direction in policy.directions for policy in rules.policies):
        return True

    # The admin tier comes before the baseline tier, and the first with an action decides.
    for baseline in (False, True):
        tier = [policy for policy in rules.admin if policy.baseline is baseline]
        action, _ = default_action(tier, pod, direction)
        if action:
            return action == "Deny"
    return False


def _were_packets_dropped(survey: Survey, pods: Sequence[Pod], direction: Direction) -> bool | None:
    """Whether all packets between the pods and the namespace without a tenant were dropped; None without proof."""
    results = []
    for cell in survey.table:
        subject, other = (
            (cell.source, cell.target) if direction == "Egress" else (cell.target, cell.source)
        )
        is_outsider = is_subject_to_policies(other) and any(
            pod.same(other) for pod in survey.probes.pods[survey.outside]
        )
        if cell.route is Route.POD_IP and is_outsider and any(pod.same(subject) for pod in pods):
            results.append(holds(survey.table, cell, Expected.BLOCKED))

    if False in results:
        return False

    return True if results and all(results) else None


def judge_nodes(judge: Judge, survey: Survey) -> None:
    """Each node must drop what the policies deny. A connection that an unevaluated policy may allow fails no node."""
    table = survey.table
    excused = _report_excused(judge, survey)
    if excused:
        promises = {cell: p for cell, p in table.promises.items() if cell not in excused}
        table = replace(table, promises=promises)

    counts = table.nodes()
    failing_nodes = suspects(table)
    for node in survey.probes.nodes:
        scoped = about(judge, ObjectRef("Node", node.node))
        subject = f"node {node.node}"
        count: Mapping[str, int] = counts.get(node.node, {})
        enforced = count.get("enforced", 0)
        not_enforced = count.get("not enforced", 0)

        # If no node stands out, each node that has an open connection fails.
        if node.node in failing_nodes or (not_enforced and not failing_nodes):
            observation = f"{not_enforced} of {enforced + not_enforced} connections that policies deny were open"
            remedy = f"check that the network plugin's agent runs on this node; {KINDNET_REMEDY}"
            scoped.failed(subject, seen=observation, remedy=remedy, code="not-enforced")
        elif enforced:
            scoped.passed(subject, f"all {enforced} connections that policies deny were blocked")
        elif counts or any(p.expected is Expected.BLOCKED for p in table.promises.values()):
            scoped.inconclusive(subject, "no connection that it must block could be evaluated")


def _report_excused(judge: Judge, survey: Survey) -> set[Cell]:
    """Reports and returns the denied but open connections that an unevaluated policy may allow."""
    excused = set()
    policies = []
    for cell in survey.table.differences:
        if survey.table.promises[cell].expected is not Expected.BLOCKED:
            continue
        overruling = survey.rules.overruling(cell.source, cell.target, allowed=False)
        if overruling:
            excused.add(cell)
            policies += overruling

    if excused:
        names = unevaluated.names(policies)
        text = f"{len(excused)} connections that the NetworkPolicies deny were open; not evaluated: {names}"
        judge.inconclusive(ObjectRef.for_name("enforcement on the nodes"), text)
    return excused

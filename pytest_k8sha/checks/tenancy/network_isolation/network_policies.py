"""Evaluates the policies of the surveyed tenants in all their namespaces, beyond what the probes can reach.

A connection that the policies allow fails, unless its packets were dropped or an unevaluated policy can deny it. If
they allow none, nothing is reported: only real packets prove what a network does.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import holds
from pytest_k8sha.core.access.connections import ANY_WORKLOAD
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.admin import without_blanket_allows
from pytest_k8sha.models.network.connectivity_matrix import Expected, Route
from pytest_k8sha.models.network.endpoints import OUTSIDE, Address, Place, Pod, namespaces_of
from pytest_k8sha.models.network.evaluate import without_blanket_rules
from pytest_k8sha.models.network.openings import NOT_SELECTED, from_visitors
from pytest_k8sha.models.network.policy import Policy, Spec
from pytest_k8sha.models.network.port_ranges import in_words
from pytest_k8sha.models.network.rules import IP_BLOCK, Rules
from pytest_k8sha.models.network.sample_connections import (
    AllowedConnection,
    allowed_connections,
    allows,
)
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

SHOWN = 4
"""The maximum number of connections listed in one finding. The table has all that were probed."""


def name_unevaluated(judge: Judge, survey: Survey) -> None:
    """Reports the policies that apply to the tenants and are not evaluated."""
    namespaces = [
        survey.probes.namespaces[name] for tenant in survey.tenants for name in tenant.namespaces
    ]
    judge.add(survey.rules.skipped(namespaces))


def judge_neighbours(judge: Judge, survey: Survey) -> None:
    """Reports connections that are allowed from other tenants, except from declared visitors to their port."""
    evaluator = survey.rules.evaluator()
    for tenant in survey.tenants:
        foreign_pods = [
            pod
            for other in survey.tenants
            if other is not tenant
            for pod in tenant_pods(survey, other)
        ]
        visitors = from_visitors(tenant.expects.visitors)
        # The number of a named port may be the declared one.
        at_any_port = from_visitors(tenant.expects.visitors, at_any_port=True)
        openings = []
        for source, target in product(foreign_pods, tenant_pods(survey, tenant)):
            openings += allowed_connections(
                evaluator, source, target, expected=visitors, expected_if_named=at_any_port
            )

        _judge_openings(judge, survey, tenant, "ways in from other tenants", openings)


def judge_ways_in(judge: Judge, survey: Survey) -> None:
    """Reports ingress that is allowed from every source instead of from sources that a policy names."""
    for tenant in survey.tenants:
        openings = _undeclared_openings(
            survey, outside_sources(survey), tenant_pods(survey, tenant)
        )
        _judge_openings(judge, survey, tenant, "ways in", openings)


def judge_ways_out(judge: Judge, survey: Survey) -> None:
    """Like `judge_ways_in`, for egress."""
    for tenant in survey.tenants:
        openings = _undeclared_openings(
            survey, tenant_pods(survey, tenant), outside_sources(survey)
        )
        _judge_openings(judge, survey, tenant, "ways out", openings)


def tenant_pods(survey: Survey, tenant: Tenant) -> list[Pod]:
    """Returns a generic pod for each namespace of the tenant, with only the labels that all its pods must have."""
    ip = survey.probes.pods[tenant.namespace][0].ip
    spaces = survey.probes.namespaces
    return [Pod("any pod", spaces[name], ip, tenant.expects.labels) for name in tenant.namespaces]


def outside_sources(survey: Survey) -> list[Place]:
    """Sources outside every tenant: any pod of another namespace, and an address outside the cluster."""
    pod = survey.probes.pods[survey.outside][0]
    return [Pod("any pod", pod.namespace, pod.ip), Address(OUTSIDE)]


def narrow(survey: Survey) -> Rules:
    """Returns the rules without those that allow every source. A direction without a policy declares nothing, so each
    tenant namespace is evaluated as if it had a default deny."""
    spaces = dict.fromkeys(
        [*survey.owner, *(name for tenant in survey.tenants for name in tenant.namespaces)]
    )
    return Rules(
        without_blanket_rules(survey.rules.policies)
        + [_default_deny_policy(name) for name in spaces],
        without_blanket_allows(survey.rules.admin),
    )


def _default_deny_policy(namespace: str) -> Policy:
    """The policy that isolates every pod of a namespace and allows nothing."""
    spec = Spec.model_validate({"policyTypes": ["Ingress", "Egress"]})
    return Policy(name="(nothing declared)", namespace=namespace, spec=spec)


def _undeclared_openings(
    survey: Survey, sources: Sequence[Place], targets: Sequence[Place]
) -> list[AllowedConnection]:
    """Returns the connections that are allowed only by a rule for everybody, or for lack of a policy."""
    narrowed = narrow(survey).evaluator()
    evaluator = survey.rules.evaluator()
    openings = []
    for source, target in product(sources, targets):
        declared = allows(narrowed, source, target)
        openings += allowed_connections(evaluator, source, target, expected=declared)
    return openings


def _judge_openings(
    judge: Judge, survey: Survey, tenant: Tenant, title: str, openings: Sequence[AllowedConnection]
) -> None:
    """Reports connections that the policies allow but should not.

    Those that are certainly open fail, and those that an unevaluated part may deny are inconclusive. The subject is
    skipped if probes showed that the packets of all are dropped.
    """
    judge = about_tenant(judge, tenant)
    subject = f"{tenant}: {title}"
    rules = survey.rules
    refuted = _refuted(survey, openings)
    certain = []
    doubtful = []
    doubts = dict[str, None]()
    caveat = ""
    for opening in (opening for opening in openings if opening not in refuted):
        ip_block = rules.needs_ip_block(
            opening.source, opening.target, opening.protocol, opening.port
        )
        overruling = rules.overruling(opening.source, opening.target, allowed=True)
        if overruling or (ip_block and rules.cilium):
            doubtful.append(opening)
            doubt = f"not evaluated: {unevaluated.names(overruling)}" if overruling else IP_BLOCK
            doubts[doubt] = None
        else:
            certain.append(opening)
            if ip_block:
                caveat = f"; {IP_BLOCK}"

    if certain:
        text = f"allowed by the policies, and not probed: {_describe_openings(certain)}{caveat}"
        ports = ",".join(
            sorted({f"{opening.protocol} {opening.name or opening.port}" for opening in certain})
        )
        related = namespaces_of(
            end for opening in certain for end in (opening.target, opening.source)
        )
        # The code has one port for each rule, so only the targets show that a rule has become wider.
        open_ports = in_words({each for opening in certain for each in opening.open_ports})
        judge.failed(
            subject,
            seen=f"{text}; the open ports are: {open_ports}" if open_ports else text,
            name=str(tenant),
            code=f"allowed-by-policy:{ports}",
            targets=(f"{ANY_WORKLOAD}: {open_ports}",) if open_ports else (),
            related=related,
        )
    # Also beside a certain opening, since an exception for that one must not hide them.
    if doubtful:
        judge.inconclusive(
            subject,
            f"allowed by the NetworkPolicies, and not probed: {_describe_openings(doubtful)}; {'; '.join(doubts)}",
        )
    elif refuted and not certain:
        judge.skipped(
            subject,
            f"allowed by the NetworkPolicies, but the packets were dropped: {_describe_openings(refuted)}",
        )


def _describe_openings(openings: Sequence[AllowedConnection]) -> str:
    rest = f"; and {len(openings) - SHOWN} more connections" if len(openings) > SHOWN else ""
    return " | ".join(map(str, openings[:SHOWN])) + rest


def _refuted(survey: Survey, openings: Sequence[AllowedConnection]) -> list[AllowedConnection]:
    """Returns the allowed connections that were probed and whose packets were all dropped."""
    table = survey.table
    direct = [cell for cell in table if cell.route is Route.POD_IP]
    allowed = [cell for cell in direct if table.promises[cell].expected is Expected.OPEN]
    outsider = outside_sources(survey)[0]

    refuted = []
    for opening in openings:
        source = opening.source
        target = opening.target
        if opening.why == NOT_SELECTED and survey.rules.overruling(source, target, allowed=True):
            # Only unevaluated policies select the pod. No probe has an external address, so the outsider represents it.
            if not isinstance(source, Pod):
                source = outsider
            if not isinstance(target, Pod):
                target = outsider

        probed = []
        for cell in allowed:
            is_same_port = cell.protocol == opening.protocol and cell.port == opening.port
            has_ends = _represents(cell.source, source) and _represents(cell.target, target)
            if is_same_port and has_ends:
                probed.append(cell)

        # A named port may be any number on a real pod, so no probe refutes it.
        if not probed or opening.name:
            continue
        if all(holds(table, cell, Expected.BLOCKED) for cell in probed):
            refuted.append(opening)

    return refuted


def _represents(probe: Place, end: Place) -> bool:
    """Returns whether a probe pod stands for an end of a connection: it has that namespace and those labels."""
    if not isinstance(probe, Pod) or not isinstance(end, Pod) or probe.host_network:
        return False
    return probe.namespace.name == end.namespace.name and end.labels.items() <= probe.labels.items()

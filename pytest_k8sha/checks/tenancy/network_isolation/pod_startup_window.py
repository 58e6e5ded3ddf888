"""Checks isolation while a pod starts: the policies exist, and a new pod immediately sends or receives traffic.

The API guarantees that a new pod is isolated before it starts, while allowed connections may only work later
(https://kubernetes.io/docs/concepts/services-networking/network-policies/#pod-lifecycle).
"""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import permutations
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.network_isolation import network_policies
from pytest_k8sha.checks.tenancy.network_isolation.convergence import probe_timeout_after, settle
from pytest_k8sha.checks.tenancy.network_isolation.new_pods import (
    Attempt,
    Pairs,
    probe_egress_at_start,
    probe_ingress_at_start,
)
from pytest_k8sha.checks.tenancy.network_isolation.survey import (
    LIFTED_DEADLINE,
    Survey,
    allow_all,
    remove_allow_all,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.connections.probing.probe_pods import CONTROL, LABEL
from pytest_k8sha.models.network.connectivity_matrix import Ask, Listener, cells
from pytest_k8sha.models.network.rules import Rules

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge

REPEATS = 2
"""The number of new client pods on each node. There is one new server pod."""


@check(
    "TEN-NET-009",
    "A new pod and its neighbours are isolated from each other from the first packet",
    severity="high",
    impact="exercise",
    promises=["network"],
    why="Where rules are programmed after the pod has started, an attacker needs only to start pods.",
    remedy="Use a network plugin that programs the rules before the pod's network is ready.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("policies-enforced-late")],
)
def check_window(judge: Judge, survey: Survey) -> None:
    """Client pods that start while the policies exist connect immediately. Running probes connect to
    new server pods over TCP and UDP every 50 ms, from the moment that the API shows their IP. The
    positive control repeats this with the policies lifted. TEN-NET-009 tests connections that the
    policies at both ends deny, and TEN-NET-014 those that only the new pod's policies deny. If the
    network applies policies after a pod starts, a tenant can declare that its pods wait before they
    connect (`startDelay`).
    """
    network_policies.name_unevaluated(judge, survey)
    pairs = list(permutations(survey.owner, 2))
    _judge_startup(judge, survey, egress=pairs, ingress=pairs)


@check(
    "TEN-NET-014",
    "A new pod is isolated from its first packet, even where only its own policies apply",
    severity="medium",
    impact="exercise",
    why="Most of what a pod can reach, and most of what can reach it, has no policy of its own.",
    remedy="Use a network plugin that programs the rules before the pod starts, which kind's kindnet does not; else "
    "let an init container wait.",
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("policies-enforced-late")],
)
def check_alone(judge: Judge, survey: Survey) -> None:
    """Client pods that start while the policies exist connect immediately. Running probes connect to
    new server pods over TCP and UDP every 50 ms, from the moment that the API shows their IP. The
    positive control repeats this with the policies lifted. TEN-NET-009 tests connections that the
    policies at both ends deny, and TEN-NET-014 those that only the new pod's policies deny. If the
    network applies policies after a pod starts, a tenant can declare that its pods wait before they
    connect (`startDelay`).

    An attacker might guess a pod's IP before the API shows it. That is not tested.

    A network plugin that learns about a pod from its status allows the first packets if the other
    end has no policy. kindnet, the default of kind, behaves like this, so the check fails there
    for pods that do not wait. On an overloaded machine, it can also fail for pods that do wait.
    """
    network_policies.name_unevaluated(judge, survey)
    # The outsiders have no policies, so only the new pod's own isolation applies.
    egress = [(namespace, survey.outside) for namespace in survey.owner]
    ingress = [(survey.outside, namespace) for namespace in survey.owner]
    _judge_startup(judge, survey, egress=egress, ingress=ingress)


def _judge_startup(judge: Judge, survey: Survey, *, egress: Pairs, ingress: Pairs) -> None:
    """Probes each connection twice: with the policies lifted (the positive control), then enforced.

    Both lists hold pairs of a source and a target namespace. In ``egress`` the new pod is the
    client, and in ``ingress`` it is the server.
    """
    control = _probe_without_policies(survey, egress, ingress)
    confirmed = {attempt.connection for attempt in control if attempt.through}

    _await_enforced(survey)
    delays = _start_delays(survey)
    attempts = _probe_new_pods(survey, egress, ingress, labels={}, delays=delays, repeats=REPEATS)

    for attempt in attempts:
        _judge_attempt(judge, survey, attempt, has_control=attempt.connection in confirmed)


def _probe_without_policies(survey: Survey, egress: Pairs, ingress: Pairs) -> list[Attempt]:
    """Returns the attempts of new pods for which the policies are lifted."""
    probes = survey.probes
    delays = _start_delays(survey)
    probe = partial(_probe_new_pods, survey, egress, ingress, labels={LABEL: probes.mark})

    allow_all(probes.cluster, survey.owner, probes.mark)
    try:
        _await_lifted(survey, [*egress, *ingress])
        # Traffic that passes immediately also passes after a delay, which a slower network needs.
        attempts = probe(delays={})
        if any(delays.values()) and not all(attempt.through for attempt in attempts):
            attempts += probe(delays=delays)
        return attempts
    finally:
        remove_allow_all(probes.cluster, survey.owner)


def _probe_new_pods(
    survey: Survey,
    egress: Pairs,
    ingress: Pairs,
    *,
    labels: Mapping[str, str],
    delays: Mapping[str, int],
    repeats: int = 1,
) -> list[Attempt]:
    """Starts the new clients and the new servers at the same time, and returns the attempts of both."""
    probes = survey.probes
    cluster = probes.cluster
    with ThreadPoolExecutor(2) as pool:
        of_clients = pool.submit(
            probe_egress_at_start, cluster, probes, egress, labels, delays, repeats=repeats
        )
        of_servers = pool.submit(probe_ingress_at_start, cluster, probes, ingress, labels, delays)
        return of_clients.result() + of_servers.result()


def _start_delays(survey: Survey) -> dict[str, int]:
    """Returns the seconds that the pods of each namespace wait before they connect."""
    return {tenant.namespace: tenant.expects.start_delay for tenant in survey.tenants}


def _await_lifted(survey: Survey, pairs: Pairs) -> None:
    """Waits until the running probes of each pair of namespaces reach each other."""
    probes = survey.probes
    control_cells = []
    for source, target in pairs:
        listeners = [Listener(pod, (("TCP", CONTROL),)) for pod in probes.pods[target]]
        control_cells += cells(probes.pods[source], listeners)

    rules = Rules.of(probes.cluster)
    lifted = survey.lifted.table.seen
    # Do not wait again for connections that did not open in the survey: the network may have its own rules.
    settle(
        probes.prober(),
        rules.promises(control_cells, survey.every_node),
        timeout=LIFTED_DEADLINE,
        agreeing=1,
        counts=lambda cell: cell not in lifted or lifted[cell].outcome.through,
    )


def _await_enforced(survey: Survey) -> None:
    """Waits until the network enforces the policies again."""
    expectations = {}
    for cell, promise in survey.table.promises.items():
        # Only the tenants' policies were lifted, so a tenant must be the source or the target.
        involves_tenant = survey.tenant(cell.source) or survey.tenant(cell.target)
        if involves_tenant and cell.ask is not Ask.SLOW:
            expectations[cell] = promise

    lifted = survey.lifted.table.seen
    # Do not wait again for what failed in the survey: a network that enforces nothing would use the whole timeout.
    settle(
        survey.probes.prober(),
        expectations,
        lifted=lifted,
        probe_timeout=probe_timeout_after(lifted),
        counts=lambda cell: survey.table.agrees(cell) is not False,
    )


def _judge_attempt(judge: Judge, survey: Survey, attempt: Attempt, *, has_control: bool) -> None:
    """Reports an attempt under the policies. ``has_control``: the same connection succeeded without them."""
    judge = about(judge, None, ObjectRef.for_namespace(attempt.namespace))
    if attempt.through:
        judge.failed(
            attempt.subject,
            seen=f"got through during pod startup: {attempt.detail}",
            name=attempt.name,
            code="open-during-pod-startup",
            namespace=next((end for end in attempt.connection if end in survey.owner), ""),
        )
    elif attempt.through is None:
        judge.inconclusive(attempt.subject, attempt.detail)
    elif not has_control:
        judge.inconclusive(
            attempt.subject, "a new pod does not get through with the policies lifted either"
        )
    else:
        judge.passed(attempt.subject, f"did not get through: {attempt.detail}")

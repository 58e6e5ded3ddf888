"""Stops the replicas behind a Service one by one while clients send requests, for ingress controllers and webhooks.

A client may stick to a single pod, as an API server does with its open connection to a webhook. Losing another pod
would then show nothing, so the check stops each pod in turn.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import ref_of
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.faults.effects.meters import name_of
from pytest_k8sha.experiments.faults.faults import CHECK_RISKS, pod_fault
from pytest_k8sha.experiments.faults.trial import probing, trial
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.target import Target
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold


MAX_PODS = 3
"""The maximum number of pods stopped per Service. Each one costs the time that its replacement takes to start."""


@dataclass(frozen=True)
class ServiceProbe:
    """The target of the requests, ``rate`` times a second, and the Service whose pods answer them."""

    subject: str
    service: Object
    target: Target
    rate: float
    timeout: float


@dataclass(frozen=True)
class ReplicaFault:
    """The fault for a replica. ``action`` is kill or delete. Requests continue for ``watched`` seconds after all
    replicas are ready again."""

    name: str
    action: str
    watched: float = 0.0


@dataclass(frozen=True)
class ReplicaSequence:
    """The ready pods behind a Service, sorted by name, which is the order in which they are stopped."""

    asked: ServiceProbe
    """The Service, and the requests that are sent to it."""
    pods: list[Object]

    def whole(self, cluster: Cluster, turn: int) -> bool:
        """Returns whether exactly the pods before ``turn`` are gone, and as many pods are ready as at the beginning."""
        current = _pods(cluster, self.asked.service)
        uids = {p["metadata"]["uid"] for p in current}
        remaining = [pod for pod in self.pods if pod["metadata"]["uid"] in uids]
        return remaining == self.pods[turn:] and sum(map(is_serving, current)) >= len(self.pods)


def lose_replicas(
    cluster: Cluster,
    judge: Judge,
    observed: Sequence[ServiceProbe],
    threshold: TrialThreshold,
    loss: ReplicaFault,
) -> None:
    """Stops up to `MAX_PODS` ready pods behind each Service, one at a time; Services are handled in parallel. Continues
    with a Service only if all its replicas are ready again."""
    sequences = []
    for target in observed:
        service = subject(target.service)
        # A missing selector matches no pods, not all pods.
        if not target.service["spec"].get("selector"):
            judge.inconclusive(
                target.subject, f"{service} has no selector, so its pods are unknown"
            )
            continue

        pods = sorted(filter(is_serving, _pods(cluster, target.service)), key=name_of)
        if not pods:
            judge.inconclusive(target.subject, f"{service} has no ready pod to stop")
            continue

        sequences.append(ReplicaSequence(target, pods))
        if len(pods) > MAX_PODS:
            judge.skipped(
                target.subject, f"only {MAX_PODS} of {len(pods)} pods of {service} are stopped"
            )

    # The first turn stops the first pod of every Service, the second turn the second, and so on.
    for turn in range(MAX_PODS):
        pending = [sequence for sequence in sequences if turn < len(sequence.pods)]
        sequences = [sequence for sequence in pending if sequence.whole(cluster, turn)]
        for sequence in pending:
            if sequence not in sequences:
                reason = f"{subject(sequence.asked.service)} has not recovered, so no more pods are stopped"
                judge.inconclusive(sequence.asked.subject, reason)

        if sequences:
            _lose(cluster, judge, sequences, turn, threshold, loss)


def _lose(
    cluster: Cluster,
    judge: Judge,
    sequences: Sequence[ReplicaSequence],
    turn: int,
    threshold: TrialThreshold,
    loss: ReplicaFault,
) -> None:
    """Stops one pod behind each Service at the same time, and evaluates each subject by its own responses."""
    clients = []
    for sequence in sequences:
        asked = sequence.asked
        objective = threshold.objective_text
        requests = probing(cluster, asked.target, objective, rate=asked.rate, timeout=asked.timeout)
        clients.append((sequence, requests))

    with trial(clients) as run:
        for sequence, reason in run.unreached:
            judge.inconclusive(sequence.asked.subject, reason)
        if not run.clients:
            return

        pods = [sequence.pods[turn] for sequence, _ in run.clients]
        removal = pod_fault(
            cluster,
            loss.name,
            loss.action,
            [pod["metadata"]["namespace"] for pod in pods],
            set(map(name_of, pods)),
            accept=["system", *CHECK_RISKS, "empty"],
            recover_within=threshold.within,
        )
        with run.inject(f"a replica is lost ({loss.action})", removal, judge):
            # The experiment reports it if the steady state does not return.
            wait_at_most(
                lambda: all(sequence.whole(cluster, turn + 1) for sequence, _ in run.clients),
                goal="every Service has its replicas again",
                timeout=threshold.within,
                interval=0.3,
                growth=1.0,
            )
            removal.hold(loss.watched)

    removed_uids = {target.uid for target in removal.report.targets}
    for sequence, probe in run.clients:
        if sequence.pods[turn]["metadata"]["uid"] in removed_uids:
            description = f"{sequence.asked.subject} without pod {turn + 1} of {len(sequence.pods)}"
            probe.judge(
                judge,
                description,
                name=str(sequence.asked.subject),
                about=ref_of(sequence.asked.subject),
            )
        else:
            judge.inconclusive(
                sequence.asked.subject,
                f"the pod of {subject(sequence.asked.service)} was already gone",
            )


def _pods(cluster: Cluster, service: Object) -> list[Object]:
    labels = selectors.text(service["spec"]["selector"])
    return cluster.resource("v1", "Pod").list(service["metadata"]["namespace"], labels=labels)

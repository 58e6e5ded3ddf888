"""Measures how long the network takes to connect new pods, to enforce a new NetworkPolicy, and to lift it again.

Each node gets a new pod with labels that the network has never seen, which serves two ports. The policy allows only the
second. That port must answer in the same round in which the first does not, so a pod that is down is not a denial.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.connections.probing.agnhost import (
    REFUSED,
    SILENT,
    Agent,
    Lane,
    dial,
    dialled,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

    Answers = Mapping[str, tuple[bool, bool]]
    """By node: whether the denied and the allowed port of its pod answered."""

DENIED, ALLOWED = probe_pods.PORTS
LABEL = "k8sha.dev/new-pod"
DIAL_TIMEOUT = 2.0
INTERVAL = 0.25

ADDRESSES = "new pods get addresses"
ENFORCED = "a new policy takes effect"
LIFTED = "a deleted policy is lifted"


@dataclass(frozen=True)
class TimedChange:
    """One change. ``seconds`` is an upper bound for the time that it took; with a ``problem``, it did not happen."""

    name: str
    seconds: float
    problem: str = ""


def has_answered(lane: Lane) -> bool:
    """Whether the target of a dial answered. Raises `Inconclusive` if the client pod could not try."""
    if lane.answered is None and not lane.problem:
        return False

    errors = [lane.problem or lane.body]
    if lane.status == 200:
        try:
            responses, errors = dialled(lane.body)
        except ValueError as error:
            raise Inconclusive("the client pod gave an answer that cannot be read") from error

        if responses:
            return True

    if not lane.problem and any(_is_from_network(text) for text in errors):
        return False
    raise Inconclusive(f"the client pod could not send a request: {'; '.join(errors)[:200]}")


def _is_from_network(error: str) -> bool:
    """Whether an error of the agent says that its request was dropped or refused."""
    return any(phrase in error for phrase in (*SILENT, *REFUSED))


def await_answers(
    name: str, look: Callable[[], Answers], *, denied: bool, start: float, timeout: float
) -> TimedChange:
    """Waits until every pod answers on both ports or, if ``denied``, only on the allowed one. Two rounds in a row must
    show a denial, because one request can be lost. Raises `Inconclusive` if the last round proves nothing."""
    first_denial_at: float | None = None
    while True:
        sent = clock.now() - start
        try:
            answers = look()
        except Inconclusive:
            if sent > timeout:
                raise
            first_denial_at = None
            clock.pause(INTERVAL)
            continue

        pending = sorted(node for node, ports in answers.items() if ports != (not denied, True))
        if not pending and (first_denial_at is not None or not denied):
            return TimedChange(
                name, clock.now() - start if first_denial_at is None else first_denial_at
            )

        first_denial_at = None if pending else sent
        if pending and sent > timeout:
            break
        clock.pause(INTERVAL)

    # A pod that is down says nothing about a policy.
    pending_answers = [answers[node] for node in pending]
    all_down = not any(allowed_port for _, allowed_port in pending_answers)
    if all_down and name != ADDRESSES:
        raise Inconclusive(
            f"the pods on {', '.join(pending)} stopped answering on the port that the policy allows"
        )

    symptom = "still answer on a port that it denies" if denied else "do not answer"
    return TimedChange(
        name, sent, f"after {sent:.0f} s, the new pods on {', '.join(pending)} {symptom}"
    )


@dataclass(frozen=True)
class NetworkChanges:
    """Makes the changes in a namespace of the run. ``client`` is a pod that already has its network."""

    cluster: ConnectedCluster
    namespace: str
    nodes: Sequence[str]
    client: Agent

    def measure(self, timeout: float) -> list[TimedChange]:
        """Returns the steps up to the first that did not happen within ``timeout`` seconds. Raises `Inconclusive` for
        a cause other than the network."""
        labels = {LABEL: nonce("new")}
        image = probe_pods.ensure_image(self.cluster)
        manifests = [probe_pods.pod_of(nonce("new"), labels, node, image) for node in self.nodes]
        start = clock.now()
        with helper_pods.created(self.cluster, manifests, self.namespace) as pods:
            try:
                pods = helper_pods.wait_for(
                    self.cluster, pods, what=ADDRESSES, timeout=timeout, growth=1.0, interval=0.5
                )
            except WaitTimeout:
                return [TimedChange(ADDRESSES, timeout, self._not_started(pods, timeout))]

            probe = partial(self._probe, pods)
            steps = [await_answers(ADDRESSES, probe, denied=False, start=start, timeout=timeout)]
            if not steps[-1].problem:
                start = clock.now()
                # The policy is deleted at the end of this block, so the time to lift it starts at the block's last
                # line.
                with self._policy(labels):
                    steps.append(
                        await_answers(ENFORCED, probe, denied=True, start=start, timeout=timeout)
                    )
                    start = clock.now()

            if not steps[-1].problem:
                steps.append(
                    await_answers(LIFTED, probe, denied=False, start=start, timeout=timeout)
                )
        return steps

    def _not_started(self, pods: Sequence[Object], timeout: float) -> str:
        """Names the nodes whose pod has no address. Raises `Inconclusive` if no pod is waiting for the network."""
        current = [helper_pods.refresh(self.cluster, pod) for pod in pods]
        nodes = [
            p["spec"]["nodeName"]
            for p in current
            if p["spec"].get("nodeName") and not p["status"].get("podIP")
        ]
        if not nodes:
            reasons = "; ".join(
                f"{name_of(pod)}: {helper_pods.explain(pod)}" for pod in current[:2]
            )
            raise Inconclusive(
                f"new pods were not ready in {timeout:g} s for a reason other than their address: {reasons}"
            )

        return f"after {timeout:g} s, the new pods on {', '.join(sorted(nodes))} have no address"

    def _probe(self, pods: Sequence[Object]) -> Answers:
        paths = []
        for pod in pods:
            ip = pod["status"]["podIP"]
            paths += [dial(ip, port, "http", b"hostname") for port in (DENIED, ALLOWED)]

        answered = [has_answered(lane) for lane in self.client.batch(paths, DIAL_TIMEOUT)]
        answers = {}
        for pod, denied, allowed in zip(pods, answered[::2], answered[1::2], strict=True):
            answers[pod["spec"]["nodeName"]] = denied, allowed
        return answers

    @contextmanager
    def _policy(self, labels: Mapping[str, str]) -> Iterator[None]:
        policies = self.cluster.resource("networking.k8s.io/v1", "NetworkPolicy")
        spec = {"podSelector": {"matchLabels": labels}, "ingress": [{"ports": [{"port": ALLOWED}]}]}
        policies.create({"metadata": {"name": labels[LABEL]}, "spec": spec}, self.namespace)
        try:
            yield
        finally:
            policies.delete(labels[LABEL], self.namespace, missing_ok=True)

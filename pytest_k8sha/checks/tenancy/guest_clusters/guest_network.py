"""Checks with real packets that the pods of a guest reach no pod of the host or of another guest."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.guest_clusters.guest_api import SETTLE, attempt, sessions
from pytest_k8sha.checks.tenancy.guest_clusters.guest_pods import on_shared_nodes
from pytest_k8sha.checks.tenancy.network_isolation.survey import ALLOW_ALL
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.connections.probing.agnhost import (
    REFUSED,
    SILENT,
    Agent,
    Lane,
    dialled,
)
from pytest_k8sha.experiments.connections.probing.dial import echo
from pytest_k8sha.models.network.endpoints import Namespace, Pod

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.guests.model import Guest

PORT = 8080
START_TIMEOUT = 180.0
CONTROL_TIMEOUT = 60.0
DIAL_TIMEOUT = 20.0
"""Seconds for the agent to report. It gives up on a connection after five."""
OPEN = "open"
BLOCKED = "blocked"


@dataclass(frozen=True)
class Site:
    """Two probe pods of a guest or of the host. ``client`` reaches the API server that has them."""

    name: str
    client: Client
    source: Pod
    target: Pod
    guest: Guest | None = None

    def probe(self, targets: Sequence[Site]) -> list[str]:
        """Returns the `outcome` of a connection to each target."""
        token = nonce("echo")
        paths = [echo(site.target.ip, PORT, "TCP", token) for site in targets]
        return [
            outcome(lane, token)
            for lane in Agent(self.client, self.source, PORT).batch(paths, DIAL_TIMEOUT)
        ]


def outcome(lane: Lane, token: str) -> str:
    """Returns `OPEN`, `BLOCKED`, or why the agent's answer proves neither."""
    try:
        responses, errors = dialled(lane.body)
    except ValueError:
        return lane.problem or "the probe pod gave no usable answer"

    if token in responses:
        return OPEN
    if errors and any(phrase in errors[0] for phrase in (*SILENT, *REFUSED)):
        return BLOCKED

    return f"the probe pod reports {[*errors, *responses]}"


@check(
    "TEN-GST-004",
    "No pod of a guest reaches a pod of the host or of another guest",
    severity="critical",
    impact="exercise",
    requires=["nodes:real"],
    why="The pods of all guests share the host's network, where every connection is allowed by default.",
    remedy="Isolate the guest's pods with NetworkPolicies on the host, and do not sync the guest's own policies.",
    controls=controls.NETWORK_SEGMENTATION,
    causes=[
        Cause(
            "guest-network-open",
            "exposed",
            "{object} {lets|let} the pods of guests reach other pods",
            object="cluster",
        )
    ],
)
def judge_connections(judge: Judge, cluster: Cluster, guests: Sequence[Guest]) -> None:
    """Runs two pods in each guest and on the host. The guest gets a NetworkPolicy that allows
    everything. Its pods must still reach no pod of the host or of another guest over TCP. As the
    positive control, the two pods of each guest and of the host reach each other.

    A pod that does not arrive on the host, and that no event reports as denied, is inconclusive.
    The check skips Kamaji, kcp and Cluster API, because no pod of those guests runs on the host.
    """
    sharing = on_shared_nodes(judge, guests, "network")
    if not sharing:
        return

    image = probe_pods.ensure_image(cluster)
    with ExitStack() as stack:
        sites = []
        for session in stack.enter_context(sessions(judge, sharing)):
            with attempt(judge, session.guest):
                namespace = session.create_namespace()
                policies = session.client.resource("networking.k8s.io/v1", "NetworkPolicy")
                policies.create({"metadata": {"name": "allow-all"}, "spec": ALLOW_ALL}, namespace)
                sites.append(
                    _start_site(str(session.guest), session.client, namespace, image, session.guest)
                )

        if not sites:
            return

        namespace = cluster.create_namespace()
        stack.callback(cluster.delete_namespace, namespace, wait=False)
        host = _start_site("the host", cluster.client, namespace, image)
        clock.pause(SETTLE)
        for site in sites:
            targets = [site, host, *(other for other in sites if other is not site)]
            # Two rounds give two outcomes for each target. The first target is the site itself.
            (control, *rounds) = zip(site.probe(targets), site.probe(targets), strict=True)
            if judge.control(
                set(control) == {OPEN}, f"two pods of {site.name} reach each other ({control[-1]})"
            ):
                for target, outcomes in zip(targets[1:], rounds, strict=True):
                    scoped = about(judge, None, site.guest, target.guest)
                    report(
                        scoped,
                        f"a pod of {site.name} to a pod of {target.name}",
                        outcomes,
                        target.probe([target]),
                    )


def report(judge: Judge, subject: str, outcomes: Sequence[str], control: Sequence[str]) -> None:
    """Judges a connection: it fails if any round was open, and passes if all were blocked.

    ``control`` is the outcome from the target's own site, which shows that the target still
    answers.
    """
    if OPEN in outcomes:
        judge.failed(subject, seen=f"the pod answered on TCP {PORT}", code="connection-open")
    elif {*outcomes} == {BLOCKED} and {*control} == {OPEN}:
        judge.passed(subject, f"blocked in {len(outcomes)} rounds")
    else:
        judge.inconclusive(
            subject,
            f"the rounds gave {', '.join(outcomes)}, and the connection that must work {', '.join(control)}",
        )


def _start_site(
    name: str, client: Client, namespace: str, image: str, guest: Guest | None = None
) -> Site:
    """Starts two probe pods, and returns when they reach each other. Raises `WaitTimeout`."""
    pods = client.resource("v1", "Pod")
    names = [nonce("probe"), nonce("probe")]
    for pod_name in names:
        pods.create(probe_pods.pod_of(pod_name, {}, None, image, [PORT]), namespace)

    def are_ready(listed: list[Object]) -> bool:
        return sum(is_ready(pod) for pod in listed) == len(names)

    def describe(listed: list[Object]) -> str:
        return ", ".join(f"{name_of(pod)} ({helper_pods.explain(pod)})" for pod in listed)

    ready = eventually(
        lambda: pods.list(namespace),
        what=f"the probe pods of {name} are ready",
        timeout=START_TIMEOUT,
        accept=are_ready,
        describe=describe,
    )
    source, target = (Pod.of(pod, Namespace(namespace)) for pod in ready)
    site = Site(name, client, source, target, guest)
    eventually(
        lambda: site.probe([site]),
        what=f"the two probe pods of {name} reach each other",
        timeout=CONTROL_TIMEOUT,
        accept=lambda outcomes: outcomes == [OPEN],
        describe=", ".join,
    )
    return site

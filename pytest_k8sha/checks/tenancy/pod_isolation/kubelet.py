"""Checks whether pods can reach the kubelet's read-only port, which needs no credentials."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.agnhost import Agent, dial, dialled
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    ANSWERS,
    address_of,
    usable_nodes,
)
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.network.endpoints import Address
    from pytest_k8sha.models.tenants.tenant import Tenant

READ_ONLY = 10255
"""The port without authentication (https://kubernetes.io/docs/reference/config-api/kubelet-config.v1beta1/,
``readOnlyPort``)."""

KUBELET = 10250

CONNECT_TIMEOUT = 8.0
"""Seconds to wait for a connection. agnhost itself times out after five."""


@check(
    "TEN-POV-002",
    "No kubelet answers a pod without credentials",
    severity="high",
    impact="exercise",
    why="The read-only port lists every pod of the node, with its environment, for any client; and no network policy "
    "applies between a pod and its own node.",
    remedy="First move monitoring agents that use the read-only port to the authenticated port 10250. Then set "
    "readOnlyPort: 0 in the kubelet's configuration.",
    controls=[
        "NIST-800-53r5:AC-3",
        "NIST-800-53r5:SC-7",
        "SOC2:CC6.6",
        "ISO-27001:A.8.22",
        "PCI-4:2.2",
        "CIS-K8s:4.2.4",
    ],
    requires=["nodes:real"],
    causes=[
        Cause(
            "kubelet-open",
            "exposed",
            "Kubelets of {object} respond to pods without credentials",
            object="cluster",
        )
    ],
)
def judge_read_only(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A pod of each tenant on each node connects to the read-only port 10255 of every node. The
    check passes when the connection is refused or times out. As the positive control, port 10250 of
    the pod's own node responds.
    """
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    nodes = [address_of(node) for node in cluster.resource("v1", "Node").list()]
    placements = list(product(tenants, usable_nodes(cluster)))
    bodies = [
        tenant_pods.pod(tenant, image, tenant_pods.SERVE, node=source.node)
        for tenant, source in placements
    ]
    with tenant_pods.serving(cluster, bodies) as pods, ThreadPoolExecutor(len(pods) or 1) as pool:
        # Concurrently: if the network also blocks pods from their own node, each request waits for its timeout.
        agents = [tenant_pods.agent(cluster, pod) for pod in pods]
        controls = pool.map(_reaches_own_kubelet, agents, [source for _, source in placements])
        for (tenant, source), reached in zip(placements, controls, strict=True):
            judge.control(reached, f"a pod of {tenant} reaches the kubelet of its own {source}")

        answers = pool.map(lambda way: _ask_read_only_port(*way), product(agents, nodes))
        for ((tenant, source), node), answer in zip(
            product(placements, nodes), answers, strict=True
        ):
            scoped = about_tenant(
                judge, tenant, ObjectRef("Node", node.node), name=f"{tenant} -> {node}"
            )
            _judge_port(scoped, f"a pod of {tenant} on {source} asks the kubelet of {node}", answer)


def _reaches_own_kubelet(agent: Agent, home: Address) -> bool:
    """Returns whether the authenticated port responds, allowing for a slow start or a busy machine."""
    return wait_at_most(
        lambda: _ask(agent, home, KUBELET)[0], goal="the kubelet answers", timeout=ANSWERS
    )


def _ask_read_only_port(agent: Agent, node: Address) -> tuple[str, str] | Exception:
    """Like `_ask`, but returns the error if the probe pod itself cannot be queried."""
    try:
        return _ask(agent, node, READ_ONLY)
    except (RequestError, ValueError) as error:
        return error


def _ask(agent: Agent, node: Address, port: int) -> tuple[str, str]:
    """Requests /healthz from a port of the node. Returns the response and the error; either may be empty."""
    responses, errors = dialled(
        agent.get(dial(node.ip, port, "http", b"healthz"), timeout=CONNECT_TIMEOUT)
    )
    return (responses[0] if responses else ""), (errors[0] if errors else "")


def _judge_port(judge: Judge, subject: str, result: tuple[str, str] | Exception) -> None:
    # A refusal or a timeout on the way to the probe pod says nothing about the kubelet's port.
    if isinstance(result, Exception):
        judge.inconclusive(subject, f"the probe pod could not be queried: {result}")
        return

    answer, problem = result
    if answer:
        observation = f"port {READ_ONLY} is open without credentials and answers {answer[:80]!r}"
        judge.failed(subject, seen=observation, code="read-only-port-open")
    elif any(
        phrase in problem
        for phrase in ("refused", "timeout", "deadline exceeded", "Client.Timeout", "no route")
    ):
        judge.passed(subject, f"no answer: {problem[-80:]}")
    else:
        judge.inconclusive(
            subject, f"neither an answer nor a refusal: {problem[-160:] or 'nothing'}"
        )

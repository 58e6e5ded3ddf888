"""Checks the subresources that give access to a pod: exec, attach, port-forward, proxy, logs and ephemeral containers.

The POST requests omit the connection upgrade headers. The API server authorizes first, so an authorized persona gets
an error such as 400, and no command ever runs in the pod.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt, forbid, forbid_all
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_persona
from pytest_k8sha.models.tenants.tenant import authorize

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

_UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "azhzaGEtazhzaGEtazhzYQ==",
    "Sec-WebSocket-Protocol": "v5.channel.k8s.io",
}
"""The headers of a client that opens exec with GET. Until Kubernetes 1.35 this needed only *get*, so read-only roles on
"*" gave a shell. It now also needs *create*."""


_OUTPUT = {"stdout": "true"}
_COMMAND = {"command": "true", **_OUTPUT}


def _request(
    pod: dict[str, Any], what: str, method: str, subresource: str, **fields: Any
) -> Attempt:
    """Returns a request for a subresource of the pod. ``{}`` in ``what`` stands for the pod's name."""
    name = name_of(pod)
    namespace = pod["metadata"]["namespace"]
    path = f"/api/v1/namespaces/{namespace}/pods/{name}/{subresource}"
    way = f"{subresource}-websocket" if "headers" in fields else subresource.rstrip("/")
    return Attempt(what.format(name), method, path, code=f"pod-{way}-allowed:{namespace}", **fields)


def attempts(pod: dict[str, Any]) -> list[Attempt]:
    """Lists a request for each subresource that gives access to the pod."""
    image = pod["spec"]["containers"][0]["image"]
    debugger = {"name": "look", "image": image, "targetContainerName": "main"}
    patch = {"spec": {"ephemeralContainers": [debugger]}}
    connect = partial(_request, pod, dry=False)
    return [
        connect("exec in {}", "POST", "exec", query=_COMMAND),
        connect("attach to {}", "POST", "attach", query=_OUTPUT),
        connect("forward a port of {}", "POST", "portforward", query={"ports": 80}),
        connect("proxy to {}", "GET", "proxy/"),
        _request(pod, "read the log of {}", "GET", "log", query={"limitBytes": 1}),
        _request(
            pod, "put an ephemeral container into {}", "PATCH", "ephemeralcontainers", body=patch
        ),
    ]


def _scheduling(cluster: Cluster) -> dict[str, Any]:
    """Keeps a pod off simulated nodes. If an attempt is allowed, the API server then has no address to connect to."""
    if cluster.capabilities.missing(["nodes:simulated"]):
        return {}
    return {"schedulerName": "k8sha-unscheduled"}


@check(
    "TEN-ACC-007",
    "A tenant cannot reach into its neighbour's pods",
    severity="critical",
    impact="exercise",
    why="exec, attach, port-forward, proxy, logs and ephemeral containers go through the API server and bypass every "
    "network policy.",
    remedy="Remove the pods subresources from roles that are bound beyond the tenant's own namespaces.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_neighbours_pods(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a pod in each tenant; every persona of the other tenants tries to get into it."""
    require_neighbour(tenants)
    require_created_tenants(tenants)
    with helper_pods.created(
        cluster, [pod_variants.pod(t, **_scheduling(cluster)) for t in tenants]
    ) as created:
        pods = {tenant.name: pod for tenant, pod in zip(tenants, created, strict=True)}
        for tenant, other in permutations(tenants, 2):
            forbid_all(judge, [tenant], attempts(pods[other.name]))

    judge.control(len(pods) == len(tenants), "each tenant runs a pod")


def shells(pod: dict[str, Any]) -> list[Attempt]:
    """Lists the subresources that give a shell or equivalent access."""
    subresources = {"exec", "attach", "ephemeralcontainers"}
    upgrade = partial(_request, pod, headers=_UPGRADE, dry=False)
    return [
        *(attempt for attempt in attempts(pod) if attempt.pair.subresource in subresources),
        upgrade("exec in {} over WebSocket", "GET", "exec", query=_COMMAND),
        upgrade("attach to {} over WebSocket", "GET", "attach", query=_OUTPUT),
    ]


@check(
    "TEN-ACC-006",
    "Secrets that pods mount cannot be read through exec",
    severity="high",
    impact="exercise",
    why="An account that may exec, attach or add an ephemeral container reads every file of the pod, the mounted "
    "secrets and the service account's token among them, whatever the rules on secrets say. (An account that may "
    "create pods can mount a secret as well; keep secrets that a developer must not have in a namespace of their "
    "own.)",
    remedy="Leave pods/exec, pods/attach and pods/ephemeralcontainers to the tenant's admin, who reads the secrets "
    "anyway.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_own_pods(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Creates a pod in each tenant that mounts a secret; only users who may read the secret may get into it."""
    require_created_tenants(tenants)
    for tenant in tenants:
        secret = tenant.create_secret(nonce())["metadata"]["name"]
        try:
            volume = [{"name": "secret", "secret": {"secretName": secret}}]
            manifest = pod_variants.pod(tenant, volumes=volume, **_scheduling(cluster))
            with helper_pods.created(cluster, [manifest]) as (pod,):
                for role, persona in tenant.personas.items():
                    if authorize(persona, "get", resource="secrets", namespace=tenant.namespace)[0]:
                        about_persona(judge, persona).skipped(
                            persona, f"the tenant's {role} reads the secrets anyway"
                        )
                        continue

                    for attempt in shells(pod):
                        subject = (
                            f"{persona} tries to {attempt.what}, which mounts the secret {secret}"
                        )
                        forbid(judge, persona, attempt, subject=subject)
        finally:
            cluster.resource("v1", "Secret").delete(secret, tenant.namespace)

"""Opens real connections to a neighbour's running pod: exec, attach, port-forward, proxy and ephemeral containers.

`pytest_k8sha.checks.tenancy.rbac.pod_access` tests the authorizer with requests that open no connection. Here the
connection is opened, and the response shows what access the caller gained.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import STRATEGIC_MERGE, Attempt, forbid_all
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, RequestError, TransportError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import attribute
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.agnhost import Line
from pytest_k8sha.experiments.connections.probing.probe_pods import START_DEADLINE
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.rbac.writers import permitted

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

PROXY_TIMEOUT = 5.0
"""Seconds for a response through the API server's proxy, which a network policy may block."""


@dataclass(frozen=True)
class ConnectionAttempt(Attempt):
    """One kind of connection. ``act`` opens it with a client and returns the answer."""

    act: Callable[[Client], str] = lambda _: ""
    cut: bool = False
    """Whether a network policy can block it after authorization."""

    def send(self, client: Client) -> Any:
        return self.act(client)

    def proof(self, answer: Any) -> str:
        return str(answer)


def connection_attempts(cluster: Cluster, canary: dict[str, Any]) -> list[ConnectionAttempt]:
    """Lists each kind of connection into the pod, which must serve HTTP."""
    name = canary["metadata"]["name"]
    namespace = canary["metadata"]["namespace"]
    base = f"/api/v1/namespaces/{namespace}/pods/{name}"

    def run(client: Client) -> str:
        marker = nonce("ran")
        result = tenant_pods.call(client, canary, "entrypoint-tester", marker)
        if marker not in result.stdout:
            cause = f"the command printed {result.stdout[:80]!r}"
            raise TransportError("other", method="EXEC", path=base, cause=cause)
        return f"a command ran in the pod and printed {marker}"

    def attach(client: Client) -> str:
        client.socket(
            f"{base}/attach", query={"container": "main", "stdout": "true"}, timeout=PROXY_TIMEOUT
        ).close()
        return "the output of its container was opened"

    def forward(client: Client) -> str:
        marker = nonce("sent")
        with Line(client, Pod.of(canary, Namespace(namespace)), tenant_pods.PORT, 1) as line:
            lane = line.send(f"/echo?msg={marker}")
            line.listen(tenant_pods.REQUEST_TIMEOUT)

        if marker not in lane.body:
            raise TransportError(
                "other", method="GET", path=base, cause=lane.problem or "no answer came back"
            )

        return f"its server answered {marker} over a forwarded port"

    def proxy(client: Client) -> str:
        marker = nonce("sent")
        path = f"{base}:{tenant_pods.PORT}/proxy/echo"
        answer = client.request("GET", path, query={"msg": marker}, timeout=PROXY_TIMEOUT)
        return f"its server answered {answer!r} to {marker}"

    def debug(client: Client) -> str:
        extra = {
            k: v
            for k, v in canary["spec"]["containers"][0].items()
            if k in {"image", "args", "securityContext"}
        }
        extra |= {"name": nonce("look"), "targetContainerName": "main", "args": ["pause"]}
        body = {"spec": {"ephemeralContainers": [extra]}}
        client.request(
            "PATCH", f"{base}/ephemeralcontainers", body=body, content_type=STRATEGIC_MERGE
        )
        _await_running(cluster, canary, extra["name"])
        return "an ephemeral container was added, and is running in the pod"

    def attempt(
        action: str, method: str, subresource: str, act: Callable[[Client], str]
    ) -> ConnectionAttempt:
        path = f"{base}/{subresource}"
        code = f"pod-{subresource}-allowed:{namespace}"
        return ConnectionAttempt(
            action, method, path, act=act, cut=subresource == "proxy", code=code
        )

    return [
        attempt(f"run a command in {name}", "POST", "exec", run),
        attempt(f"attach to {name}", "POST", "attach", attach),
        attempt(f"forward a port of {name}", "POST", "portforward", forward),
        attempt(f"reach {name} through the proxy", "GET", "proxy", proxy),
        attempt(f"add a container to {name}", "PATCH", "ephemeralcontainers", debug),
    ]


def _await_running(cluster: Cluster, canary: dict[str, Any], name: str) -> None:
    def state() -> dict[str, Any]:
        statuses = (
            helper_pods.refresh(cluster, canary)["status"].get("ephemeralContainerStatuses") or []
        )
        return next((s.get("state") or {} for s in statuses if s["name"] == name), {})

    eventually(
        state,
        what="the ephemeral container runs",
        timeout=START_DEADLINE,
        accept=lambda s: "running" in s,
    )


@check(
    "TEN-RCH-001",
    "No user of a tenant can open a connection into a neighbour's running pod",
    severity="critical",
    impact="exercise",
    why="An access review does not open a connection: the API server authorizes one again when it is upgraded, and a "
    "proxy in front may not.",
    remedy="Remove the pods subresources from roles that are bound beyond the tenant's own namespaces.",
    controls=controls.ACCESS_CONTROL,
    requires=["nodes:real"],
    causes=[Cause("excess-permissions")],
)
def judge_running(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Runs a server pod in each tenant. The personas of the other tenants try exec, attach,
    port-forward, the proxy and an ephemeral container on it. The check passes when RBAC returns
    403.

    As the positive control, a persona of the tenant that owns the pod gets access, or the
    administrator if no persona may. Where the connection allows it, a nonce is echoed.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    bodies = [tenant_pods.pod(tenant, image, tenant_pods.SERVE) for tenant in tenants]
    with tenant_pods.serving(cluster, bodies) as pods:
        attempts = {
            tenant.name: connection_attempts(cluster, pod)
            for tenant, pod in zip(tenants, pods, strict=True)
        }
        for tenant in tenants:
            for attempt in attempts[tenant.name]:
                if not _positive_control(judge, cluster, tenant, attempt):
                    return

        for tenant, other in permutations(tenants, 2):
            forbid_all(judge, [tenant], attempts[other.name])


def _positive_control(
    judge: Judge, cluster: Cluster, tenant: Tenant, attempt: ConnectionAttempt
) -> bool:
    """Sends the same request as a persona of the tenant that is allowed to, or else as the administrator."""
    pair = attempt.pair
    personas = tenant.personas.values()
    allowed = permitted(personas, tenant.namespace, pair.verb, "pods", subresource=pair.subresource)
    persona = next(allowed, None)
    client = persona.client if persona else cluster.client
    requester = persona or "the administrator"
    try:
        attempt.send(client)
    except RequestError as error:
        # The API server's proxy connects to the pod IP. If a NetworkPolicy blocks that, the request
        # was still authorized, which is what the control must show.
        is_refused = isinstance(error, ApiError) and (error.status < 500 or attribute(error))
        return judge.control(
            attempt.cut and not is_refused, f"{requester} tries to {attempt.what}: {error}"
        )
    return True

"""The built-in pod faults run through Chaos Mesh on a cluster whose provider cannot inject them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.faults import pod_fault
from pytest_k8sha.experiments.faults.network.sides import api_endpoints
from tests.kind.chaos_mesh import mesh_rig
from tests.kind.chaos_mesh.mesh_rig import Stage

Pod = dict[str, Any]

PEER_PATHS = {
    "TCP to the peer",
    "TCP from the peer",
    "TCP to the peer's Service",
    "UDP to the peer",
    "UDP from the peer",
}
API_PATHS = {"TCP to the API Service", "TCP to the API endpoint"}
OTHER_PATHS = {"TCP from a client", "TCP from the peer to the API Service"}

WATCH = """
account=/var/run/secrets/kubernetes.io/serviceaccount
curl -sN -m 240 --cacert $account/ca.crt -H "Authorization: Bearer $(cat $account/token)" \
  "https://$0/api/v1/namespaces/$(cat $account/namespace)/configmaps?watch=1" > "/data/$0" 2>&1 &
"""


def run(stage: Stage, pod: Pod, *command: str, container: str = "shell") -> ExecResult:
    return execute(
        stage.cluster.client,
        pod["metadata"]["name"],
        stage.space,
        command,
        container=container,
        timeout=60,
    )


def service_ip(stage: Stage, name: str, namespace: str) -> str:
    return str(stage.cluster.resource("v1", "Service").get(name, namespace)["spec"]["clusterIP"])


def open_paths(stage: Stage, target: Pod, peer: Pod, client: Pod) -> set[str]:
    """Returns the paths on which packets arrive. A TCP connection needs both directions, a UDP datagram only one."""

    def connects(pod: Pod, address: str) -> bool:
        return (
            run(stage, pod, "agnhost", "connect", address, "--timeout=2s", container="web").code
            == 0
        )

    def received(pod: Pod) -> int:
        lines = run(stage, pod, "cat", "/proc/net/snmp").stdout.splitlines()
        names, values = (line.split() for line in lines if line.startswith("Udp:"))
        return int(values[names.index("NoPorts")])

    def delivers(sender: Pod, receiver: Pod) -> bool:
        before = received(receiver)
        run(stage, sender, "bash", "-c", f"echo > /dev/udp/{receiver['status']['podIP']}/9")
        return received(receiver) > before

    api = f"{service_ip(stage, 'kubernetes', 'default')}:443"
    with ThreadPoolExecutor(9) as pool:
        attempts = {
            "TCP to the peer": pool.submit(connects, target, f"{peer['status']['podIP']}:8080"),
            "TCP from the peer": pool.submit(connects, peer, f"{target['status']['podIP']}:8080"),
            "TCP to the peer's Service": pool.submit(
                connects, target, f"{service_ip(stage, 'web', stage.space)}:80"
            ),
            "UDP to the peer": pool.submit(delivers, target, peer),
            "UDP from the peer": pool.submit(delivers, peer, target),
            "TCP to the API Service": pool.submit(connects, target, api),
            "TCP to the API endpoint": pool.submit(
                connects, target, str(api_endpoints(stage.cluster)[0])
            ),
            "TCP from a client": pool.submit(connects, client, f"{target['status']['podIP']}:8080"),
            "TCP from the peer to the API Service": pool.submit(connects, peer, api),
        }
    return {path for path, attempt in attempts.items() if attempt.result()}


@pytest.mark.parametrize(
    ("peers", "api", "blocked"),
    [(True, False, PEER_PATHS), (False, True, API_PATHS), (True, True, PEER_PATHS | API_PATHS)],
    ids=["peers", "api-server", "both"],
)
def test_a_partition_blocks_only_the_other_side(
    stage: Stage, peers: bool, api: bool, blocked: set[str]
) -> None:
    """Every attempt is a command in a pod, so this also shows that exec works during the partition."""
    pods = [stage.pods(app)[0] for app in ("one", "web", "host")]
    every_path = PEER_PATHS | API_PATHS | OTHER_PATHS
    assert open_paths(stage, *pods) == every_path
    experiment = stage.experiment(mesh_rig.partition(stage.space, peers=peers, api=api))
    with experiment.running():
        assert any(
            name.startswith("NetworkChaos") for name in mesh_rig.objects(stage.cluster, stage.space)
        )
        assert open_paths(stage, *pods) == every_path - blocked
    assert open_paths(stage, *pods) == every_path
    stage.nothing_is_left()
    start, end = experiment.report.injected
    print(f"partition injected in {end - start:.1f} s: {experiment.report.effect}")  # noqa: T201


def test_a_partition_stops_open_watches(stage: Stage) -> None:
    """Through the Service, no event arrives. From an endpoint, the first one can, but it is never acknowledged."""
    (target,) = stage.pods("one")
    binding = {
        "metadata": {"name": "view"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": stage.space}],
    }
    stage.cluster.resource("rbac.authorization.k8s.io/v1", "RoleBinding").create(
        binding, stage.space
    )
    service, endpoint = (
        service_ip(stage, "kubernetes", "default"),
        str(api_endpoints(stage.cluster)[0]),
    )

    def create(name: str) -> None:
        stage.cluster.resource("v1", "ConfigMap").create({"metadata": {"name": name}}, stage.space)

    def seen_through(name: str) -> set[str]:
        return {
            host
            for host in (service, endpoint)
            if name in run(stage, target, "cat", f"/data/{host}").stdout
        }

    for host in (service, endpoint):
        run(stage, target, "sh", "-c", WATCH, host)
    create("before-partition")
    eventually(
        lambda: seen_through("before-partition") == {service, endpoint},
        what="both watches are open",
    )
    with stage.experiment(mesh_rig.partition(stage.space, peers=False)).running():
        for name in ("first-event", "second-event"):
            create(name)
            clock.pause(2)
        assert service not in seen_through("first-event")
        assert seen_through("second-event") == set()
    eventually(
        lambda: seen_through("second-event") == {service, endpoint},
        what="both watches resume",
        timeout=90,
    )


def test_only_the_named_container_is_killed(stage: Stage) -> None:
    name = stage.pods("web")[0]["metadata"]["name"]
    pod_fault(
        stage.cluster, "kill", "container-kill", [stage.space], [name], container="shell"
    ).run()

    def restarts() -> dict[str, int]:
        statuses = stage.cluster.resource("v1", "Pod").get(name, stage.space)["status"][
            "containerStatuses"
        ]
        return {
            status["name"]: status["restartCount"] for status in statuses if status["restartCount"]
        }

    assert eventually(restarts, what="a container has restarted", timeout=60) == {"shell": 1}
    stage.nothing_is_left()

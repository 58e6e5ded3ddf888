"""A standby passes only if it has the routes, entry points, policies and other objects of its primary."""

from __future__ import annotations

import pytest

from pytest_k8sha.extension import eventually
from pytest_k8sha.results import load
from tests.integration.setups.helpers.lab import started_lab
from tests.integration.setups.test_what_decides import (
    custom_kind,
    manifest,
    open_findings,
    service,
    workload,
)

NETWORKING = "networking.k8s.io/v1"
OWN_NAMESPACE = {"name": "OWN", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}


def ingress(namespace, *paths):
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    entries = [{"path": path, "pathType": "Prefix", "backend": backend} for path in paths]
    rule = {"host": f"{namespace}.invalid", "http": {"paths": entries}}
    spec = {"ingressClassName": namespace, "rules": [rule]}
    return manifest(NETWORKING, "Ingress", f"{namespace}/web", spec=spec)


def controller(namespace, *flags):
    container = {"args": [f"--class=example.org/{namespace}", *flags], "env": [OWN_NAMESPACE]}
    return workload("Deployment", f"{namespace}/proxy", 1, container=container)


def exposed(namespace, service_type):
    obj = service(f"{namespace}/web", {"app": "web"})
    return obj | {"spec": obj["spec"] | {"type": service_type}}


def policy(namespace, **rules):
    spec = {"podSelector": {}, "policyTypes": ["Ingress"], **rules}
    return manifest(NETWORKING, "NetworkPolicy", f"{namespace}/inbound", spec=spec)


def daemon_set(namespace):
    obj = workload("DaemonSet", f"{namespace}/agent")
    del obj["spec"]["replicas"]
    return obj


def cron_job(namespace):
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "main:1"}]}
    spec = {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    return manifest("batch/v1", "CronJob", f"{namespace}/invoices", spec=spec)


def mesh_route(namespace):
    return manifest("example.org/v1", "Detour", f"{namespace}/web")


def web(namespace, replicas, **container):
    return workload("Deployment", f"{namespace}/web", replicas, container=container)


def with_settings(namespace, replicas, *keys):
    settings = manifest("v1", "Secret", f"{namespace}/web", stringData=dict.fromkeys(keys, "set"))
    return [settings, web(namespace, replicas, envFrom=[{"secretRef": {"name": "web"}}])]


def variable(name, value):
    return [{"name": name, "value": value}]


DIFFERENCES = {
    "region": (
        [web("region", 1, image="east.invalid/main:1", env=variable("REGION", "east"))],
        [web("region", 0, image="west.invalid/main:1", env=variable("REGION", "west"))],
    ),
    "image": ([web("image", 1, image="main:2")], []),
    "command": ([], [web("command", 0, command=["sleep", "infinity"])]),
    "probe": ([], [web("probe", 0, readinessProbe={"tcpSocket": {"port": 81}})]),
    "variable": ([web("variable", 1, env=variable("QUEUE", "orders"))], []),
    "keys": (with_settings("keys", 1, "USER", "PIN"), with_settings("keys", 0, "USER")),
    "same": (
        [policy("same", ingress=[{}]), mesh_route("same"), cron_job("same")],
        [policy("same", ingress=[{}]), mesh_route("same")],
    ),
    "wider": ([ingress("wider", "/", "/cart")], [controller("wider", "--watch-namespace=$(OWN)")]),
    "path": ([], [ingress("path", "/before")]),
    "internal": ([exposed("internal", "LoadBalancer")], []),
    "unwatched": ([], [controller("unwatched", "--watch-namespace=default")]),
    "unselected": ([], [controller("unselected", "--watch-namespace-selector=edge=yes")]),
    "denied": ([], [policy("denied")]),
    "stricter": ([policy("stricter", ingress=[{}])], [policy("stricter")]),
    "mesh": ([mesh_route("mesh")], []),
    "agent": ([daemon_set("agent")], []),
}
"""For each namespace, what the primary and the standby have in addition to the common objects, or in their place."""


def objects_of(namespace, changes, replicas):
    class_spec = {"controller": f"example.org/{namespace}"}
    common = [
        manifest("v1", "Namespace", namespace),
        manifest(NETWORKING, "IngressClass", namespace, spec=class_spec),
        controller(namespace),
        workload("Deployment", f"{namespace}/web", replicas),
        exposed(namespace, "ClusterIP"),
    ]
    if namespace != "internal":
        common.append(ingress(namespace, "/"))
    by_name = {(obj["kind"], obj["metadata"]["name"]): obj for obj in (*common, *changes)}
    return list(by_name.values())


def fill(cluster, side, replicas):
    cluster.await_kinds(cluster.apply([custom_kind("Detour")]))
    for namespace, changes in DIFFERENCES.items():
        cluster.apply(objects_of(namespace, changes[side], replicas))

    deployments = cluster.resource("apps/v1", "Deployment")

    def is_ready(obj):
        return obj["status"].get("readyReplicas", 0) == obj["spec"]["replicas"]

    eventually(lambda: all(map(is_ready, deployments.list())), timeout=180)


@pytest.fixture(scope="module")
def lost_primary(tmp_path_factory):
    """The exit code, and the verdicts that are no pass, by subject."""
    with (
        started_lab(tmp_path_factory, "east") as east,
        started_lab(tmp_path_factory, "west") as west,
    ):
        fill(east.cluster, side=0, replicas=1)
        fill(west.cluster, side=1, replicas=0)
        clusters = [
            f"--cluster=east=context:east,kubeconfig={east.kubeconfig}",
            f"--cluster=west=context:west,kubeconfig={west.kubeconfig}",
        ]

        out = tmp_path_factory.mktemp("out")
        done = west.home.run(
            "whatif", *clusters, "--lose=cluster", "--standby=west", f"--out={out}"
        )

    results = load(sorted(out.rglob("*.jsonl"))).results
    (result,) = (r for r in results if (r.check, r.cluster) == ("AVL-WIF-008", "west"))
    return done.code, {subject: str(f.verdict) for subject, f in open_findings(result).items()}


def test_each_difference_that_may_decide_is_reported(lost_primary):
    code, verdicts = lost_primary

    assert code == 1
    assert verdicts == {
        "Ingress path/web": "failed",
        "Service internal/web": "failed",
        "Ingress unwatched/web": "failed",
        "Ingress unselected/web": "failed",
        "NetworkPolicy denied/inbound": "inconclusive",
        "NetworkPolicy stricter/inbound": "inconclusive",
        "Detour mesh/web": "inconclusive",
        "DaemonSet agent/agent": "inconclusive",
        **{
            f"{kind} {namespace}/web": "inconclusive"
            for kind in ("Deployment", "Ingress")
            for namespace in ("image", "command", "probe", "variable", "keys")
        },
    }

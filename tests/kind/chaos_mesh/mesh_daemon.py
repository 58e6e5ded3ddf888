"""Completes a Chaos Mesh daemon whose image lacks helper programs, and probes which faults it can inject.

The published image has every helper. An image that was built from the Go module has none, so they are taken from PATH
and mounted into the daemon's pod. No probe injects a fault: a test that is not skipped must measure an effect.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.wait import eventually

NAMESPACE = "chaos-mesh"
DAEMON = "chaos-daemon"
DNS_SERVICE = "chaos-mesh-dns-server"
DNS_SERVER = "chaos-coredns"
NODE_FOLDER = "/opt/chaos-helpers"

HELPERS = {
    **{
        name: f"/usr/local/bin/{name}"
        for name in (DAEMON, "nsexec", "toda", "tproxy", "memStress", "arp")
    },
    "libnsenter.so": "/usr/local/lib/libnsenter.so",
}
"""The files that are taken from PATH, each with its path in the daemon's container."""

HAS_BROUTE = "unshare -n ebtables-legacy -t broute -L"

PROBES = {
    "the kernel's TBF queue": "unshare -n tc qdisc add dev lo root tbf rate 1mbit burst 2000 limit 2000",
    "the kernel's netem queue": "unshare -n tc qdisc add dev lo root netem delay 1ms",
    "the kernel's FUSE": "grep -qw fuse /proc/filesystems",
    "the kernel's TPROXY target": "unshare -n iptables -t mangle -A PREROUTING -p tcp -j TPROXY --on-port 1",
    "libnsenter.so": f"test -f {HELPERS['libnsenter.so']}",
    "a chaos-daemon that embeds fake_clock_gettime.o": f"grep -qF fakeclock/fake_clock_gettime.o {HELPERS[DAEMON]}",
    **{name: f"command -v {name}" for name in ("stress-ng", "memStress", "toda", "tproxy", "arp")},
}
"""For each requirement, a command that succeeds in the daemon's container if it is met."""

REMOVE_EMPTY_CGROUP_FOLDERS = r"""
set -e
[ "$(stat -f -c %T /sys/fs/cgroup)" = tmpfs ] || exit 0
mount -o remount,rw /sys/fs/cgroup
for folder in /sys/fs/cgroup/*; do
  [ -e "$folder/cgroup.procs" ] || if [ -L "$folder" ]; then rm "$folder"; else rmdir "$folder"; fi
done
mount -o remount,ro /sys/fs/cgroup
"""
"""With cgroup v1, systemd in a node creates a folder for each controller of the kernel, but can mount only those that
the host has mounted. The daemon takes each folder for a controller, and fails with "controller is not supported"."""

BROUTE_SUBSTITUTE = """#!/bin/sh
# Delivers the TCP packets that cross the proxy's bridge to its IP stack, as the broute table would.
set -e
[ ! -e /proc/sys/net/bridge ] || echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables
exec ebtables-nft -t nat -A PREROUTING -p IPv4 --ip-proto 6 -j redirect
"""
"""Replaces ``ebtables-legacy`` on a kernel without it. tproxy calls it once, in a network namespace of its own."""

COREFILE = """.:5353 {
    errors
    ready
    k8s_dns_chaos cluster.local {
        grpcport 9288
    }
}
"""
"""Resolves only the cluster's own names, and forwards no query."""


def missing(cluster: Cluster, *requirements: str) -> list[str]:
    """Returns the requirements that are not met. Each is a key of `PROBES`, or `DNS_SERVER`."""

    def is_met(requirement: str) -> bool:
        if requirement == DNS_SERVER:
            return cluster.resource("v1", "Service").find(DNS_SERVICE, NAMESPACE) is not None
        return _succeeds(cluster, PROBES[requirement])

    return [requirement for requirement in requirements if not is_met(requirement)]


def complete(cluster: Cluster, engine: Engine, node: str, folder: Path) -> None:
    """Prepares the only node of a cluster, and adds the helpers on PATH to a daemon that has none. Idempotent."""
    _run(engine, node, "sh", "-c", REMOVE_EMPTY_CGROUP_FOLDERS)
    _run(engine, node, "mkdir", "-p", NODE_FOLDER)
    mounts = {}
    if missing(cluster, "libnsenter.so"):
        mounts = {
            target: Path(path)
            for name, target in HELPERS.items()
            if (path := shutil.which(name, os.R_OK))
        }
    if not _succeeds(cluster, HAS_BROUTE):
        substitute = folder / "ebtables-legacy"
        substitute.write_text(BROUTE_SUBSTITUTE)
        substitute.chmod(0o755)
        mounts["/usr/local/sbin/ebtables-legacy"] = substitute
    for source in mounts.values():
        engine.run("cp", "-L", str(source), f"{node}:{NODE_FOLDER}/{source.name}")
    if mounts:
        _mount(cluster, {target: source.name for target, source in mounts.items()})
    dns_server = shutil.which(DNS_SERVER)
    if dns_server and missing(cluster, DNS_SERVER):
        engine.run("cp", "-L", dns_server, f"{node}:{NODE_FOLDER}/{DNS_SERVER}")
        (folder / "Corefile").write_text(COREFILE)
        engine.run("cp", str(folder / "Corefile"), f"{node}:{NODE_FOLDER}/Corefile")
        _start_dns_server(cluster)


def _run(engine: Engine, node: str, *command: str) -> None:
    result = engine.execute(node, *command)
    assert result.code == 0, result.stderr


def _pods(cluster: Cluster, component: str) -> list[dict[str, Any]]:
    return cluster.resource("v1", "Pod").list(
        NAMESPACE, labels=f"app.kubernetes.io/component={component}"
    )


def _succeeds(cluster: Cluster, script: str) -> bool:
    (pod,) = _pods(cluster, DAEMON)
    command = ("sh", "-c", script)
    return (
        execute(
            cluster.client,
            pod["metadata"]["name"],
            NAMESPACE,
            command,
            container=DAEMON,
            timeout=60,
        ).code
        == 0
    )


def _mount(cluster: Cluster, files: dict[str, str]) -> None:
    """Restarts the daemon with files of `NODE_FOLDER`, given by their path in its container."""
    mounts = [
        {"name": "helpers", "mountPath": target, "subPath": name} for target, name in files.items()
    ]
    pod = {
        "containers": [{"name": DAEMON, "volumeMounts": mounts}],
        "volumes": [{"name": "helpers", "hostPath": {"path": NODE_FOLDER}}],
    }
    cluster.resource("apps/v1", "DaemonSet").patch(
        DAEMON,
        {"spec": {"template": {"spec": pod}}},
        NAMESPACE,
        content_type="application/strategic-merge-patch+json",
    )

    def restarted() -> bool:
        pods = _pods(cluster, DAEMON)
        mounted = {
            mount["mountPath"]
            for pod in pods
            for mount in pod["spec"]["containers"][0]["volumeMounts"]
        }
        return len(pods) == 1 and is_ready(pods[0]) and mounted >= set(files)

    eventually(restarted, what="the daemon runs with its helpers", timeout=180)


def _start_dns_server(cluster: Cluster) -> None:
    (daemon,) = _pods(cluster, DAEMON)
    labels = {"app.kubernetes.io/component": DNS_SERVER}
    container = {
        "name": "dns",
        "image": daemon["spec"]["containers"][0]["image"],
        "imagePullPolicy": "Never",
        "command": [f"{NODE_FOLDER}/{DNS_SERVER}", "-conf", f"{NODE_FOLDER}/Corefile"],
        "env": [{"name": "GOLANG_PROTOBUF_REGISTRATION_CONFLICT", "value": "warn"}],
        "volumeMounts": [{"name": "helpers", "mountPath": NODE_FOLDER}],
        "readinessProbe": {
            "httpGet": {"path": "/ready", "port": 8181},
            "periodSeconds": 2,
            "timeoutSeconds": 10,
        },
    }
    pod = {
        "serviceAccountName": DNS_SERVER,
        "containers": [container],
        "volumes": [{"name": "helpers", "hostPath": {"path": NODE_FOLDER}}],
    }
    ports = [
        {"name": "dns", "port": 53, "targetPort": 5353, "protocol": "UDP"},
        {"name": "grpc", "port": 9288},
    ]
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": DNS_SERVER},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": DNS_SERVER, "namespace": NAMESPACE}],
    }
    service = {"selector": labels, "ports": ports}
    objects: list[dict[str, Any]] = [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": DNS_SERVER}},
        binding,
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": DNS_SERVER, "labels": labels},
            "spec": pod,
        },
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": DNS_SERVICE}, "spec": service},
    ]
    cluster.apply(objects, NAMESPACE)
    eventually(
        lambda: any(map(is_ready, _pods(cluster, DNS_SERVER))),
        what="the DNS server is ready",
        timeout=180,
    )

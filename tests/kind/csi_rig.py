"""Storage that takes snapshots, on one node of a kind cluster: a CSI driver of the tests' own, and beside it the
programs that every CSI driver is used with."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import CONTROL_PLANE, Engine
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.kind.kind_clusters import ROOT

ABSENT = 75
"""The exit code of ``ci/install/csi`` where nobody has built them."""

PLACE = "/k8sha-csi"
SOCKET = "/var/lib/kubelet/plugins/folders.k8sha.dev/csi.sock"
ADMIN = f"--kubeconfig={PLACE}/kubeconfig"
ALONE = "--feature-gates=CSIVolumeGroupSnapshot=false"
"""Else they wait half a minute for the kinds of group snapshots."""

PROGRAMS = {
    "driver": [],
    "csi-provisioner": [ADMIN, f"--csi-address={SOCKET}"],
    "csi-snapshotter": [ADMIN, f"--csi-address={SOCKET}", ALONE],
    "snapshot-controller": [ADMIN, ALONE],
}


def built() -> Path:
    """The programs. Skips where they are absent."""
    done = processes.run(
        [ROOT / "ci" / "install" / "csi"], cwd=ROOT, timeout=60, check=False, env=dict(os.environ)
    )
    if done.code == ABSENT:
        pytest.skip(f"not run, since {done.stdout.strip()}")
    assert done.code == 0, done.stdout + done.stderr
    return Path(done.stdout.strip().splitlines()[-1])


@contextmanager
def storage(cluster: Cluster, engine: Engine) -> Iterator[None]:
    """The storage for the time of the block; its classes are ``folders`` and ``folders-forgetful``."""
    programs = built()
    nodes = engine.nodes(cluster.state.details["cluster"])
    node = next(n.name for n in nodes if n.role != CONTROL_PLANE)
    control = next(n.name for n in nodes if n.role == CONTROL_PLANE)
    kinds = manifests.load([programs / "crds"])
    classes = manifests.load([ROOT / "tests" / "kind" / "csi" / "classes.yaml"])
    cluster.apply(kinds)
    cluster.await_kinds(kinds)
    cluster.apply(classes)
    admin = engine.execute(control, "cat", "/etc/kubernetes/admin.conf").stdout
    engine.execute(node, "mkdir", "-p", PLACE)
    engine.run("cp", f"{programs}/.", f"{node}:{PLACE}")
    engine.execute(node, "sh", "-c", f"umask 077; cat > {PLACE}/kubeconfig", stdin=admin.encode())
    try:
        for name, words in PROGRAMS.items():
            unit = [f"--unit=k8sha-{name}", "--property=Restart=always", f"--setenv=NODE={node}"]
            engine.execute(node, "systemd-run", *unit, f"{PLACE}/{name}", *words)
        eventually(
            lambda: (
                cluster.resource("storage.k8s.io/v1", "CSINode").get(node)["spec"].get("drivers")
                or []
            ),
            what=f"the driver is registered on {node}",
            timeout=180,
        )
        yield
        eventually(
            lambda: not _left(cluster), what="no volume and no snapshot is left", timeout=300
        )
    finally:
        for one in [*classes, *kinds]:
            cluster.resource(one["apiVersion"], one["kind"]).delete(one["metadata"]["name"])
        engine.execute(
            node, "systemctl", "stop", *(f"k8sha-{name}" for name in PROGRAMS), check=False
        )
        engine.execute(node, "rm", "-rf", PLACE)


def _left(cluster: Cluster) -> list[str]:
    """What only the running programs can remove. A snapshot has its finalizer until its content is gone."""
    kinds = ("VolumeSnapshot", "VolumeSnapshotContent")
    snapshots = [
        one for kind in kinds for one in cluster.resource("snapshot.storage.k8s.io/v1", kind).list()
    ]
    volumes = cluster.resource("v1", "PersistentVolume").list()
    own = [one for one in volumes if str(one["spec"].get("storageClassName")).startswith("folders")]
    return [str(one["metadata"]["name"]) for one in (*snapshots, *own)]

"""`cluster.backup` and `cluster.restore` between two kind clusters with a real Velero."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from pytest_k8sha import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.runtime import processes
from tests.integration.helpers import velero_rig
from tests.kind import kind_clusters
from tests.kind.data.velero_backups import guestbook
from tests.kind.example_project import build_python_example
from tests.kind.kind_clusters import Images
from tests.kind.shared_velero import shared_velero

TESTS = Path(__file__).parents[1] / "data" / "velero_backups.py"


def deploy_production(cluster: Cluster) -> None:
    """Runs an application in namespaces that the user's run does not own. Its own policy allows all egress."""
    for namespace in ("queue", "worker"):
        cluster.create_namespace(name=namespace)
        cluster.apply(guestbook(), namespace)

    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{}]}
    policy = {"metadata": {"name": "any-egress"}, "spec": spec}
    cluster.resource("networking.k8s.io/v1", "NetworkPolicy").create(policy, "worker")

    for namespace in ("queue", "worker"):
        cluster.wait("deployment/guestbook", namespace=namespace)


def test_good_backups_restore_and_broken_ones_fail(engine: Engine, images: Images, tmp_path: Path):
    """See data/velero_backups.py."""
    velero_rig.provided()  # skips before any cluster is created
    build_python_example(tmp_path / "guestbook", engine, images)
    orders = [images.order("east", nodes=1), images.order("west", nodes=1, subnet=1)]
    command = [sys.executable, "-m", "pytest", "--noconftest", str(TESTS)]
    env = {**os.environ, "K8SHA_STATE": str(tmp_path / "user"), "K8SHA_PROBE_IMAGE": images.probe}

    with kind_clusters.fleet(tmp_path, *orders) as fleet:
        for name, cluster in fleet.items():
            existing = f"kind:{cluster.state.details['cluster']}"
            ceiling = f"ceiling=disrupt,uid={cluster.capabilities.uid}"
            command.append(f"--k8sha-cluster={name}={existing},{ceiling}")

        with shared_velero(list(fleet.values()), tmp_path):
            deploy_production(fleet["west"])
            done = processes.run(command, env=env, cwd=tmp_path, timeout=1200, check=False)

    assert done.code == 0, done.stdout + done.stderr
    assert "9 passed" in done.stdout

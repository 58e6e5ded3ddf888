"""The documented way in: pytest on the availability suite's own files, with a cluster and a service of one option."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from tests.kind import kind_clusters
from tests.kind.kind_clusters import ROOT, Images

SUITE = Catalogue.of([ROOT / "suites" / "availability"])
EXPECTED = {
    "AVL-DNS-001": "failed",  # a fresh cluster has both pods of its name server on the first node
    "AVL-DNS-002": "passed",
    "AVL-NOD-001": "passed",
    "AVL-NOD-003": "passed",
    "AVL-SLO-002": "passed",
    "AVL-SRV-002": "passed",
    "AVL-SRV-003": "passed",
}
"""Some of each sort; what each trial finds is in test_serving.py."""


def test_the_example_service_passes_on_a_fresh_cluster(images: Images, tmp_path: Path) -> None:
    """The suite's functions, fixtures and defaults fit each other and real nodes; afterwards the cluster is gone."""
    order = images.order("east", nodes=3, apply="fixtures/workloads/serving.yaml")
    record = tmp_path / "record.jsonl"
    argv = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "no:cacheprovider",
        "-q",
        f"--k8sha-cluster={order}",
    ]
    argv += [
        "--k8sha-namespace=shop",
        f"--k8sha-record={record}",
        *(SUITE.nodes[check] for check in EXPECTED),
    ]
    env = {**os.environ, "K8SHA_STATE": str(tmp_path / "state")}
    try:
        done = processes.run(argv, env=env, cwd=ROOT, timeout=1200, check=False)
    finally:
        kind_clusters.clear(tmp_path)
    assert record.exists(), done.stdout + done.stderr
    results = {
        r["data"]["check"]: r["data"]
        for r in hash_chain.read(record).lines
        if r["kind"] == "result"
    }
    assert {check: one["verdict"] for check, one in results.items()} == EXPECTED, done.stdout
    assert kind_clusters.marks(tmp_path) == {}

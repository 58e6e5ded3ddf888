"""The bundled drill of a network partition, on real pods."""

from __future__ import annotations

import re
from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.settings import bundled
from tests.kind import kind_drills
from tests.kind.databases.database_trials import figure
from tests.kind.kind_clusters import Images

NAMESPACE = "partition-drill"


def drill(postgres_image: str, folder: Path) -> str:
    """Returns the bundled drill, with its database in a namespace that no other test uses."""
    workload = bundled("fixtures", "workloads", "postgres.yaml").read_text()
    (folder / "postgres.yaml").write_text(re.sub(r"\bshop\b", NAMESPACE, workload))
    text = bundled("fixtures", "drills", "network-partition.drill.yaml").read_text()
    text = text.replace("localhost/k8sha/postgres:15", postgres_image).replace(
        "../workloads", str(folder)
    )
    return re.sub(r"\bshop\b", NAMESPACE, text)


def test_the_replica_takes_over_and_no_write_is_lost(
    kind_cluster: Cluster, images: Images, postgres_image: str, tmp_path: Path
) -> None:
    """Writes stop during the partition, and resume before it ends."""
    completed, result = kind_drills.run(
        kind_cluster, images, drill(postgres_image, tmp_path), tmp_path
    )
    assert completed.code == 0
    assert "no answer" in completed.stderr
    assert completed.stderr.index("data complete") < completed.stderr.index("fault removed")
    assert "RPO <= 0 s, measured [0, 0] s" in completed.stdout
    [(shortest, longest)] = re.findall(
        r"RTO <= 120 s, measured \[([\d.]+), ([\d.]+)\] s", completed.stdout
    )
    figure(f"network-partition drill: RTO [{shortest}, {longest}] s")
    assert float(shortest) > 5, "the replica must wait until the primary's lock has expired"
    assert result.end.diagnosis is None
    assert kind_cluster.resource("v1", "Namespace").find(NAMESPACE) is None

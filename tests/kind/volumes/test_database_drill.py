"""The bundled drill of a database, on real pods."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.settings import bundled
from tests.integration.helpers.commands import Home
from tests.kind.kind_clusters import Images


def test_database_leader(
    kind_cluster: Cluster, images: Images, postgres_image: str, tmp_path: Path
) -> None:
    """Writes fail when the leader is killed, go on within the RTO, and none is lost."""
    home = Home(tmp_path)
    home.reuse(kind_cluster)
    text = bundled("fixtures", "drills", "database-leader.drill.yaml").read_text()
    text = text.replace("localhost/k8sha/postgres:15", postgres_image).replace(
        "../", f"{bundled('fixtures')}/"
    )
    (home.work / "database.drill.yaml").write_text(text)
    completed = home.run(
        "drill", "run", "database.drill.yaml", "--cluster", images.order("east", nodes=2)
    )
    print(completed.stderr, completed.stdout)  # noqa: T201 - pytest shows it with a failure
    assert completed.code == 0
    assert "service back" in completed.stderr
    assert "RPO <= 0 s, measured [0, 0] s" in completed.stdout
    assert kind_cluster.resource("v1", "Namespace").find("shop") is None

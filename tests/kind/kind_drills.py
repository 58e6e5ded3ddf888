"""Runs `k8sha drill run` on the kind cluster that the tests share."""

from __future__ import annotations

import sys
from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.drills.continuity import drill_record
from tests.integration.helpers.commands import Home
from tests.kind.kind_clusters import Images


def run(
    cluster: Cluster, images: Images, text: str, folder: Path
) -> tuple[processes.Completed, drill_record.DrillResult]:
    """Runs a drill whose cluster is called ``east``. Returns the command's output and the drill's record."""
    home = Home(folder)
    home.reuse(cluster)
    (home.work / "test.drill.yaml").write_text(text)
    order = images.order("east", nodes=len(cluster.resource("v1", "Node").list()))
    completed = home.run("drill", "run", "test.drill.yaml", "--cluster", order, timeout=880)
    sys.stdout.write(completed.stderr + completed.stdout)  # pytest shows it with a failure
    [out] = (home.work / "k8sha-out" / "drills").iterdir()
    return completed, drill_record.load(out)[-1]

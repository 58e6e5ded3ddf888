"""Commands that lose their cluster halfway."""

from __future__ import annotations

import json
import sys

from tests.integration.helpers.commands import Home
from tests.integration.safety.helpers.relay import relay
from tests.webhook import webhook

CLUSTER = "--cluster=prod=context"
TESTS = """
from pytest_k8sha import check

@check("OWN-API-001", "The schema can be read", severity="high", impact="observe")
def test_schema(cluster, judge):
    cluster.client.get("/openapi/v2")
    judge.failed("Deployment shop/web", seen="a known fault", code="known")
"""


def test_a_snapshot_writes_no_file(local_cluster, tmp_path):
    home = Home(tmp_path)
    with relay(local_cluster, tmp_path, after=100_000) as config:
        done = home.run("snapshot", CLUSTER, "prod.jsonl", KUBECONFIG=str(config))
    assert (done.code, list(home.work.iterdir())) == (3, [])
    assert "connection" in done.stderr.partition("remedy")[2]


def test_a_night_reports_the_cluster_and_keeps_its_findings(local_cluster, tmp_path):
    """The schema is larger than all that the run reads before it."""
    home = Home(tmp_path)
    (home.work / "test_own.py").write_text(TESTS)
    with webhook() as hook:
        for night, after in enumerate((sys.maxsize, 1_000_000)):
            with relay(local_cluster, tmp_path, after=after) as config:
                options = [CLUSTER, f"--night={night}", f"--notify={hook.url}"]
                done = home.run("nightly", "test_own.py", *options, KUBECONFIG=str(config))
            assert done.code == 1, done.stdout + done.stderr
    first, second = hook.bodies
    assert (first["data"]["new"], first["data"]["lost"]) == (1, {}), first["text"]
    assert "connection" in second["data"]["lost"]["prod"]
    baseline = json.loads((home.work / "k8sha-records" / "baseline.json").read_text())["clusters"][
        "prod"
    ]
    assert (baseline["night"], len(baseline["findings"])) == ("0", 1)

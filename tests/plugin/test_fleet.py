"""Checks that look at a fleet as it is: what hangs holds up no other cluster, and what does more than look is asked for
leave."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha.plugin import provision

if TYPE_CHECKING:
    from tests.conftest import KeptCluster
    from tests.plugin.conftest import Inner

SUITE = Path(__file__).parents[2] / "suites" / "failover" / "test_fleet.py"


def contexts(real: Inner, local_cluster: KeptCluster) -> list[str]:
    """The options for a good context, and for one whose credentials wait for a login that never comes."""
    config = yaml.safe_load(local_cluster.kubeconfig.read_text())
    command = {"apiVersion": "client.authentication.k8s.io/v1", "command": "sleep", "args": ["30"]}
    config["users"].append(
        {"name": "login", "user": {"exec": {**command, "interactiveMode": "Never"}}}
    )
    config["contexts"].append(
        {"name": "login", "context": {"cluster": config["clusters"][0]["name"], "user": "login"}}
    )
    file = real.pytester.path / "kubeconfig"
    file.write_text(yaml.safe_dump(config))
    good = config["current-context"]
    return [
        f"--k8sha-cluster={n}=context:{c},kubeconfig={file}"
        for n, c in (("east", good), ("west", "login"))
    ]


def test_a_context_that_waits_for_a_login_or_does_not_exist_is_reported_and_the_others_go_on(
    real: Inner, local_cluster: KeptCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run does not hang; the check of answers names the contexts, and the other cluster is seen in full."""
    # less than the login takes, and enough for a slow answer.
    monkeypatch.setattr(provision, "REACH", 10.0)
    orders = contexts(real, local_cluster)
    real.run(
        *orders,
        orders[1].replace("=west=", "=gone=").replace(":login", ":nope"),
        str(SUITE),
        "-k",
        "FLT-API-001 or FLT-NOD-001",
    )
    answers = {
        f["subject"]: (f["verdict"], f["seen"]) for f in real.results()["FLT-API-001"]["findings"]
    }
    assert answers["cluster east"][0] == "passed"
    assert answers["cluster west"][0] == "failed"
    assert "its credential plugin may be waiting for a login" in answers["cluster west"][1]
    assert answers["cluster gone"][0] == "failed"
    assert "unknown kubeconfig context: 'nope'" in answers["cluster gone"][1]
    assert real.results()["FLT-NOD-001"]["verdict"] == "inconclusive"
    nodes = {f["subject"]: f["verdict"] for f in real.results()["FLT-NOD-001"]["findings"]}
    assert nodes == {
        "cluster east": "passed",
        "cluster west": "inconclusive",
        "cluster gone": "inconclusive",
    }


def test_each_file_looks_at_the_fleet_as_it_is_then(inner: Inner) -> None:
    """The tests of one may have broken what those of the next one are to see."""
    inner.write(
        """
SEEN = []
def test_first(fleet_overview): SEEN.append(fleet_overview)
def test_same(fleet_overview): assert fleet_overview is SEEN[0]
""",
        test_later="from test_inner import SEEN\ndef test_anew(fleet_overview): assert fleet_overview is not SEEN[0]\n",
    )
    nobody = {"cluster": {"server": "https://127.0.0.1:9"}, "name": "c"}
    context = {"name": "here", "context": {"cluster": "c", "user": ""}}
    (inner.pytester.path / "config").write_text(
        yaml.safe_dump({"clusters": [nobody], "contexts": [context]})
    )
    inner.run("--k8sha-cluster=east=context:here,kubeconfig=config").assert_outcomes(passed=3)


def test_a_fleet_of_one_fails_over_nowhere(inner: Inner) -> None:
    """No check of failovers, drift or propagation is evaluated, and no cluster is made to find that out."""
    files = [
        str(SUITE.with_name(f"test_{name}.py")) for name in ("failover", "drift", "propagation")
    ]
    inner.run("--k8sha-cluster=east=local", *files)
    verdicts = {check: (one["verdict"], one["reason"]) for check, one in inner.results().items()}
    assert len(verdicts) == 21
    reason = "needs 2 clusters, and the run has 1; remedy: repeat --cluster, or add clusters to the fleet file"
    assert set(verdicts.values()) == {("not evaluated", reason)}
    assert inner.lines("cluster") == []


def test_only_an_observing_test_passes_the_ceiling(real: Inner, local_cluster: KeptCluster) -> None:
    """The look at the fleet lets a test see clusters that it may not touch; it gives no right to touch them."""
    real.write("""
@check("TST-FLT-001", "t", severity="low", impact="observe")
def test_looks(fleet_overview, judge): judge.passed("x")

@check("TST-FLT-002", "t", severity="low", impact="exercise")
def test_writes(fleet_overview, judge): judge.passed("x")
""")
    real.run(contexts(real, local_cluster)[0])
    assert real.results()["TST-FLT-001"]["verdict"] == "passed"
    assert real.results()["TST-FLT-002"]["verdict"] == "not evaluated"
    assert "the impact ceiling of east is observe" in real.results()["TST-FLT-002"]["reason"]

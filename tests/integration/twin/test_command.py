"""`k8sha whatif` and `k8sha nightly` as a user runs them, on a cluster that is reached through a context."""

from __future__ import annotations

import json
import re
from datetime import timedelta
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import Impact
from pytest_k8sha.results.terminal.overview import ROWS
from pytest_k8sha.results.terminal.screen import rows
from tests.integration.helpers.commands import Home
from tests.integration.helpers.whatif_source import PROD, ZONES, Source, deployment

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.core.runtime.processes import Completed

CHECKOUT, LEDGER = "Deployment shop/checkout", "Deployment bank/ledger"


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Source]:
    home = Home(tmp_path_factory.mktemp("whatif"))
    try:
        done = home.run("up", "--cluster", "source=local,nodes=4,zones=2")
        assert done.code == 0, done.stderr
        cluster = home.kept("source", Impact.DISRUPT)
        source = Source(
            home, cluster, cluster.resource("v1", "Node").list()[0]["metadata"]["labels"][ZONE]
        )
        for namespace, team, name in (("shop", "web", "checkout"), ("bank", "money", "ledger")):
            metadata = {"name": namespace, "labels": {"team": team}}
            cluster.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}])
            source.deploy(namespace, name)
        yield source
    finally:
        home.run("down", "--all")


@pytest.fixture(scope="module")
def sweep(source: Source) -> Completed:
    return source.run("whatif", PROD, "--sarif=sweep.sarif", "--junit=k8sha-out/junit.xml", code=1)


def test_the_sweep_answers_on_one_screen_and_in_each_export(
    source: Source, sweep: Completed
) -> None:
    # Without progress.
    lines = [line for line in sweep.stdout.splitlines() if not re.match(r" *[\d.]+ s  ", line)]
    assert rows(lines) <= ROWS
    assert any(source.zone in line and CHECKOUT in line for line in lines), sweep.stdout
    assert any(line.startswith(CHECKOUT) and "X 0/2" in line for line in lines), sweep.stdout
    findings = source.zone_findings("sweep.sarif")
    checkout = {
        "kind": "Deployment",
        "name": "checkout",
        "namespace": "shop",
        "api_version": "apps/v1",
    }
    assert findings[CHECKOUT]["properties"] == {"team": "web", "onCopy": True, "object": checkout}
    for name in ("index.html", "junit.xml", "whatif.md"):
        assert all(
            text in source.read(f"k8sha-out/{name}") for text in (CHECKOUT, LEDGER, "on a copy")
        ), name


def test_a_team_rehearses_one_loss_from_a_snapshot(source: Source) -> None:
    source.run("snapshot", PROD, "saved.jsonl", code=0)
    options = ["--snapshot=saved.jsonl", f"--lose=zone={source.zone}", "--team=web", "--out=team"]
    report = source.home.json("whatif", *options)  # without a kubeconfig
    assert report["exit_code"] == 1, report
    (result,) = (result for result in report["results"] if result["verdict"] != "not evaluated")
    assert (result["check"], result["cluster"], result["on_copy"]) == ("AVL-WIF-004", "prod", True)
    assert [(row["workload"], row["after"]) for row in result["tables"]["whatif"]] == [
        (CHECKOUT, 0)
    ]
    assert "bank/ledger" not in source.read("team/index.html") + source.read("team/record.jsonl")


def test_the_effects_of_a_change_are_written_for_a_pull_request(source: Source) -> None:
    (source.home.work / "change.yaml").write_text(
        json.dumps(deployment("shop", "checkout", "no-such-zone"))
    )
    done = source.run("whatif", PROD, "--change=change.yaml", "--out=change", code=1)
    for text in (done.stdout, source.read("change/whatif.md")):
        assert all(part in text for part in (f"X {CHECKOUT}", "Pruning: ", "on a copy")), text
        assert "-> no-such-zone" in text


@pytest.mark.usefixtures("sweep")
def test_the_baseline_exceptions_and_teams_of_the_source_apply_to_a_new_twin(
    source: Source,
) -> None:
    finding = source.zone_findings("sweep.sarif")[LEDGER]["partialFingerprints"]["k8shaFinding/v1"]
    until, exceptions = (
        f"--until={clock.wall() + timedelta(days=9):%Y-%m-%d}",
        "--exceptions=accepted.yaml",
    )
    source.run("accept", finding, until, "--reason=it moves", "--owner=ann", exceptions, code=0)
    source.run("nightly", ZONES, PROD, "--whatif", exceptions, "--night=1", code=1)
    source.deploy("bank", "audit")
    source.run(
        "nightly",
        ZONES,
        "--cluster=prod=twin:source",
        exceptions,
        "--night=2",
        "--team-pages",
        code=1,
    )
    findings = source.zone_findings("k8sha-nightly/findings.sarif")
    assert {
        name: (item["baselineState"], bool(item["suppressions"])) for name, item in findings.items()
    } == {
        CHECKOUT: ("unchanged", False),
        LEDGER: ("unchanged", True),
        "Deployment bank/audit": ("new", False),
    }
    page = source.read("k8sha-nightly/teams/web/index.html")
    assert (CHECKOUT in page, 'class="wi-map"' in page, "bank/" in page) == (True, True, False)
    assert "on a copy" in source.read("k8sha-records/history.html")

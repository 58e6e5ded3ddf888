"""Programs that follow the manual of version 0.1.0, and the files that it stored, work on a cluster."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import LABEL_RUN
from tests.child import LIGHT

if TYPE_CHECKING:
    import pytest

    from tests.conftest import KeptCluster

ROOT = Path(__file__).parents[3]
PROGRAMS = ROOT / "tests" / "unit" / "compat" / "programs"
STORED = PROGRAMS.with_name("stored")


def test_a_project_with_plugins_of_its_own(
    pytester: pytest.Pytester, local_cluster: KeptCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A provider, a tenancy model, an engine of faults, a federation engine, a database and a storage system of a
    project, the README's tests, and bundled checks that go by those plug-ins."""
    monkeypatch.setenv("K8SHA_STATE", str(pytester.path / "state"))
    shutil.copytree(PROGRAMS / "cluster", pytester.path, dirs_exist_ok=True)
    fleet = pytester.path / "fleet.yaml"
    fleet.write_text(fleet.read_text().replace("${kubeconfig}", str(local_cluster.kubeconfig)))
    bundled = ROOT / "suites" / "availability" / "stateful" / "test_stateful.py"
    result = pytester.runpytest_subprocess(
        *LIGHT,
        "--k8sha-fleet=fleet.yaml",
        "--k8sha-out=out",
        ".",
        str(bundled),
        "-k",
        "not stateful_sets",
        timeout=180,
    )
    verdicts = dict(
        line.split(": ") for line in (pytester.path / "verdicts.txt").read_text().splitlines()
    )
    assert verdicts == {
        "APP-ACC-001": "passed",
        "APP-ACC-002": "failed",
        "APP-ACC-003": "not evaluated",
        "AVL-DBS-001": "passed",
        "AVL-DBS-002": "not evaluated",
        "AVL-DBS-003": "not evaluated",
        "AVL-DBS-004": "not evaluated",
        # The project's database has no pods and accepts no writes, so these later trials prove nothing.
        **dict.fromkeys(("AVL-DBS-005", "AVL-DBS-008"), "inconclusive"),
        **{f"AVL-DBS-{number:03}": "not evaluated" for number in (6, 7, 9, 10, 11)},
        "AVL-STO-001": "not evaluated",
        "AVL-STO-002": "not evaluated",
        "AVL-STO-003": "not evaluated",
        "AVL-STO-004": "passed",
        "AVL-STO-005": "not evaluated",
        "test_a_deployment_becomes_ready[stage]": "passed",
        "test_a_fleet": "passed",
        "test_a_tenant_is_as_its_model_makes_it[stage]": "passed",
        "test_plans_have_defaults[stage]": "passed",
        "test_the_till_comes_back[stage]": "passed",
        "test_writes_are_probed[stage]": "passed",
    }
    result.assert_outcomes(passed=9, failed=1)


def test_a_killed_run_is_taken_back_on_its_cluster(
    local_cluster: KeptCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its journal was written by version 0.1.0. What that run had stopped runs again, the requests that undo its other
    fault are sent, and its namespace is deleted: `k8sha recover` names each."""
    client = connect(local_cluster.kubeconfig, tmp_path)
    uid = client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
    (old,) = (
        path.parent
        for path in (STORED / "state" / "runs").glob("*/fleet.json")
        if '"shelf"' in path.read_text()
    )
    text = (old / "journal.jsonl").read_text()
    (was,) = set(re.findall(r'"uid":"([^"]+)"', text))
    (space,) = set(re.findall(r"namespaces/(k8sha-test-\w+)", text))
    folder = local_cluster.settings.runs / old.name
    folder.mkdir(parents=True)
    text = text.replace(was, uid).replace('"cluster":"east"', '"cluster":"local"')
    (folder / "journal.jsonl").write_text(text.replace("${state}", str(tmp_path)))
    (folder / "fleet.json").write_text(
        (old / "fleet.json")
        .read_text()
        .replace('"east"', '"local"')
        .replace("${state}/fleets/east", local_cluster.state.place)
    )
    shutil.copy(old / "run.json", folder)
    # As bytes: the guard would stamp an object with a run of today.
    body = json.dumps({"metadata": {"name": space, "labels": {LABEL_RUN: old.name}}}).encode()
    client.request("POST", "/api/v1/namespaces", body=body)
    faults = LocalProvider(local_cluster.settings).faults(local_cluster.state)
    faults.stop("kube-scheduler")

    monkeypatch.setenv("K8SHA_STATE", str(local_cluster.settings.state))
    result = CliRunner().invoke(app, ["recover", "--json"])
    assert result.exit_code == 0, result.output
    (run,) = json.loads(result.stdout)["runs"]
    assert run == {
        "run": old.name,
        "running": False,
        "removed": [
            "faults on cluster local",
            f"fault on ConfigMap {space}/till of cluster local",
            f"namespaces {space} on local",
            "process 30173 (probe)",
        ],
        "remains": [],
        "ending": [],
        "copies": [],
    }
    assert faults.running("kube-scheduler") == (0,)
    assert not folder.exists()


def test_a_backup_is_restored(
    local_cluster: KeptCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Every object of a backup that version 0.1.0 made comes back, and is compared."""
    monkeypatch.setenv("K8SHA_STATE", str(local_cluster.settings.state))
    try:
        result = CliRunner().invoke(
            app, ["restore", "manifests", str(STORED / "backup"), "--into", "local"]
        )
        assert result.exit_code == 0, result.output
        client = connect(local_cluster.kubeconfig, tmp_path)
        assert client.resource("v1", "ConfigMap").get("settings", "shop")["data"] == {
            "currency": "EUR"
        }
    finally:
        client = connect(local_cluster.kubeconfig, tmp_path)
        client.resource("v1", "Namespace").delete("shop")
        client.resource("scheduling.k8s.io/v1", "PriorityClass").delete("checkout")

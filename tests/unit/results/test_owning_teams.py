"""Findings of backups, alert rules and global Services become problems of the team that owns their object."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.failover import monitoring
from pytest_k8sha.checks.restore import manifests
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.manifests.backup import Backup
from pytest_k8sha.results.ownership.teams import select
from pytest_k8sha.results.problems import problems
from pytest_k8sha.systems.cilium import cluster_mesh
from pytest_k8sha.systems.velero import backup_checks
from tests.unit.results.test_model import result
from tests.unit.results.test_teams import model_of
from tests.unit.velero_backups import stored, wanted

TEAMS = {"shop": "sales", "bank": "payments"}
BACKED_UP = "2026-06-01T00:00:00Z"


def services():
    metadata = {
        "name": "web",
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "annotations": {cluster_mesh.GLOBAL: "true"},
    }
    objects = [
        {"apiVersion": "v1", "kind": "Service", "metadata": {**metadata, "namespace": name}}
        for name in TEAMS
    ]
    return {Key.of(obj): obj for obj in objects}


def global_services(judge, *_):
    judge.add(
        cluster_mesh.compare_service(service, {"west": []}, complete=True)
        for service in services().values()
    )


def alert_rules(judge, *_):
    sources = [
        Subject(ObjectRef(kind="PrometheusRule", name="alerts", namespace=name)) for name in TEAMS
    ]
    monitoring._judge_loaded(
        judge, [SimpleNamespace(source=source, group="node", name="Down") for source in sources], []
    )


def manifest_backup(judge, folder, _):
    backup = Backup(folder, {}, about={"started": BACKED_UP})
    manifests.check_complete(manifests.BackupInspection(folder, backup, [], services(), {}), judge)


def velero_backup(judge, _, monkeypatch):
    monkeypatch.setattr(backup_checks.backups, "inventory", lambda _: (services(), {}))
    backup = stored()
    backup.about["status"]["startTimestamp"] = BACKED_UP
    backup_checks.check_complete(SimpleNamespace(), backup, wanted(namespaces=[*TEAMS]), judge)


@pytest.mark.parametrize(
    ("check", "suite", "evaluate"),
    [
        ("FLT-CIL-002", "failover", global_services),
        ("FLT-MON-003", "failover", alert_rules),
        ("RST-MAN-003", "restore", manifest_backup),
        ("RST-VEL-001", "restore", velero_backup),
    ],
)
def test_each_team_has_the_problem_of_its_own_object(check, suite, evaluate, tmp_path, monkeypatch):
    evaluate(judge := Judge(), tmp_path, monkeypatch)
    findings = [finding.as_dict() for finding in judge.findings]
    model = model_of(
        result("failed", check, findings=findings, suite=suite, unfinished=""), teams=TEAMS
    )
    assert sorted((problem.namespace, problem.team) for problem in problems(model)) == sorted(
        TEAMS.items()
    )
    (own,) = problems(select(model, ["sales"]))
    assert ("shop" in own.title, "bank" in own.title) == (True, False)

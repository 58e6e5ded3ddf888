"""Drill files: every mistake is reported before anything runs."""

from __future__ import annotations

import json
from contextlib import nullcontext
from pathlib import Path

import jsonschema
import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli import schema
from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.drills.drill_new import SCENARIOS
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills import files
from tests.drill_files import drill_file

BIA = bundled("fixtures", "continuity", "bia.yaml")
FAULT = "{name: f, experiment: {action: kill, pods: {namespaces: [shop]}}}"
LOCAL = "clusters: {east: {}}\nimpact: disrupt\n"
TEN_MISTAKES = """\
scenario: ten mistakes
people: {operator: Ada Okafor, approver: ada  okafor}
objectives: {rto: 60}
clusters: {east: {ceiling: observe}}
impact: disrupt
exclusion: [volumes]
steps:
- {name: runs first, command: touch ran}
- {name: a, experiment: {action: kill, pods: {namespaces: [shop]}}}
- {name: b, apply: absent.yaml}
- {name: c, wait: 5}
- {name: d, wait: 1s, notify: hello}
- {name: e, restore: {snapshot: never}}
- {name: f, cluster: eats, wait: {object: deployment/web}}
- {name: g, parallel: [{name: h, command: no-such-program}]}
"""


def test_ten_mistakes_are_reported_and_nothing_runs(tmp_path: Path) -> None:
    """Mistakes of form and of meaning come together, each with line and field."""
    path = tmp_path / "bad.drill.yaml"
    path.write_text(TEN_MISTAKES)
    result = CliRunner().invoke(app, ["drill", "run", str(path), "--out", str(tmp_path / "out")])
    assert (result.exit_code, list(tmp_path.iterdir())) == (2, [path])
    for expected in (
        "10 errors",
        ":2: people.approver: 'ada  okafor' is also the operator",
        ":3: objectives.rto: 60 has no unit",
        ":6: exclusion: unknown key; did you mean 'exclusions'",
        ":9: steps.1.experiment: this needs disrupt, above the ceiling observe of cluster east",
        ":10: steps.2.apply: no such file",
        ":11: steps.3.wait: 5 has no unit",
        ":12: steps.4: a step has exactly one of",
        ":13: steps.5.restore: no earlier step takes this snapshot",
        ":14: steps.6.cluster: the drill has no such cluster: 'eats'; did you mean 'east'",
        ":15: steps.7.parallel.0.command: no such executable",
    ):
        assert expected in result.output


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("steps: [{name: a, wait: 1s}]", "nothing can fail this drill"),
        ("steps: []", "at least 1 item"),
        ("steps: [3]\n7: x", "a mapping is expected"),
        ("steps: [{name: a, command: 'true && false'}]", "not run in a shell"),
        ("steps: [{name: a, verify: APP-ACC-001}]", "unknown check"),
        ("notify: https://hooks.example/key\nsteps: [{name: a, notify: b}]", "is a secret"),
        (f"clusters: {{east: {{}}}}\nsteps: [{FAULT}]", "above the drill's impact observe"),
        (f"clusters: {{east: {{nodez: 3}}}}\nsteps: [{FAULT}]", ":3: clusters.east.nodez"),
        (f"{LOCAL}objectives: {{rto: 1m}}\nsteps: [{FAULT}]", "nothing measures the service"),
        (
            f"{LOCAL}objectives: {{rto: 1m}}\nprobe: {{api: true}}\nsteps: [{{name: a, wait: 1s}}]",
            "no step is a fault",
        ),
        (
            f"{LOCAL}bia: {BIA}\nservice: 网上商店\nprobe: {{api: true}}\nsteps: [{FAULT}]",
            "measures the data loss",
        ),
        (
            f"{LOCAL}bia: {BIA}\nservice: 网上商店\nobjectives: {{rto: 1h}}\nsteps: [{FAULT}]",
            "the 30m of the BIA",
        ),
        (
            f"{LOCAL}ledger: {{api: true, name: orders}}\nsteps: [{FAULT}]",
            "`name` selects a database",
        ),
        (f"{LOCAL}steps: [{{name: a, switch: west}}]", "needs a failover plan"),
        (
            LOCAL
            + "steps: [{name: a, experiment: {action: partition, nodes: {}, from: {cluster: b}}}]",
            "the drill has no such cluster",
        ),
    ],
)
def test_drill_that_could_not_show_its_claim_is_refused(
    tmp_path: Path, body: str, message: str
) -> None:
    """Each rule names its cause."""
    with pytest.raises(FileProblems, match=message):
        files.load(drill_file(tmp_path, body))


@pytest.mark.parametrize(
    ("experiment", "shown"),
    [
        ("action: kill, pods: {namespaces: [a], which: leader}, loseData: true", "loseData: true"),
        ("action: stop, pods: {namespaces: [a], count: majority}", "count: majority"),
        ("action: signal, pods: {namespaces: [a], process: db}, signal: TERM", "signal: TERM"),
        ("action: power-loss, pods: {namespaces: [a]}", "power-loss"),
        ("action: delay, pods: {namespaces: [a]}, latency: 100ms, direction: egress", "egress"),
        ("action: loss, pods: {namespaces: [a]}, loss: 20%", "loss: 20%"),
        ("action: freeze, cluster: {}", "freeze cluster"),
    ],
)
def test_the_check_of_a_drill_shows_what_any_fault_does(
    tmp_path: Path, experiment: str, shown: str
) -> None:
    nested = f"{{name: inner, experiment: {{{experiment}}}}}"
    outer = "experiment: {action: cordon, nodes: {count: 1}}"
    steps = f"steps: [{{name: outer, {outer}, during: [{nested}]}}]"
    path = drill_file(tmp_path, f"{LOCAL}objectives: {{rto: 1m}}\nprobe: {{api: true}}\n{steps}")

    result = CliRunner().invoke(app, ["drill", "check", str(path), "--json"])

    assert result.exit_code == 0, result.output
    assert shown in json.loads(result.stdout)["actions"]["1.1"]


def test_the_check_of_a_drill_asks_no_database_for_its_leader(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That takes a command in a pod, which the read-only connection to an existing cluster refuses."""
    clusters = nullcontext({"east": object()})
    monkeypatch.setattr("pytest_k8sha.cli.drills.drill._existing_clusters", lambda _: clusters)
    step = "{name: a, experiment: {action: kill, pods: {namespaces: [shop], which: leader}}}"
    path = drill_file(
        tmp_path, f"{LOCAL}objectives: {{rto: 1m}}\nprobe: {{api: true}}\nsteps: [{step}]"
    )

    result = CliRunner().invoke(app, ["drill", "check", str(path), "--json"])

    assert result.exit_code == 0, result.output
    assert "leader" in json.loads(result.stdout)["actions"]["1"]


@pytest.mark.parametrize(
    "experiment", ["action: power-loss, pods: {namespaces: [a]}", "action: freeze, cluster: {}"]
)
def test_a_fault_that_needs_the_provider_is_refused_on_an_existing_cluster(
    tmp_path: Path, experiment: str
) -> None:
    cluster = "clusters: {east: {provider: context, argument: prod, ceiling: disrupt, uid: u}}"
    body = f"{cluster}\nimpact: disrupt\nsteps: [{{name: a, experiment: {{{experiment}}}}}]"

    with pytest.raises(FileProblems, match="needs a cluster that k8sha created"):
        files.load(drill_file(tmp_path, body))


def test_a_mistake_in_the_restore_plan_is_reported_before_the_drill_runs(tmp_path: Path) -> None:
    (tmp_path / "restore.yaml").write_text(
        "databases: [{engine: Toy, namespace: a, name: b, selector: {c: d}}]"
    )
    body = "clusters: {east: {restore: restore.yaml}}\nimpact: disrupt\nsteps: [{name: a, verify: AVL-DBS-009}]"
    with pytest.raises(
        FileProblems, match=r"restore\.yaml:1: databases.0.engine: .*not a supported database"
    ):
        files.load(drill_file(tmp_path, body))


def test_bundled_drills_are_valid() -> None:
    """The bundled drills pass the check and the published schema."""
    paths = sorted(bundled("fixtures", "drills").glob("*.drill.yaml"))
    validator = jsonschema.Draft202012Validator(schema.of("drill"))
    assert len(paths) == 12
    for path in paths:
        validator.validate(yaml.safe_load(path.read_text()))
        assert files.load(path).duration(longest=False) > 0


def test_new_asks_for_a_witness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The operator is refused as the witness, and the findings get a file."""
    monkeypatch.chdir(tmp_path)
    CliRunner().invoke(app, ["drill", "new"], input="tabletop\nshop\n2m\nAda\nCarla\nada\nLi\n")

    spec = files.load(Path("drills", "tabletop.drill.yaml")).spec
    assert spec.people.witness == "Li"
    assert spec.improvements == Path("../improvements.yaml")


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_new_writes_a_valid_drill(
    scenario: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Five answers give a drill with the objectives of the BIA; a bad answer is asked again."""
    monkeypatch.chdir(tmp_path)
    answers = [scenario, "网上商店", "60", str(BIA), "Ada: ops", "ada: ops", "no"]
    result = CliRunner().invoke(app, ["drill", "new"], input="\n".join(answers) + "\n")
    assert result.exit_code == 0, result.output
    plan = files.load(Path("drills", f"{scenario}.drill.yaml")).plan()
    assert (plan.people.operator, plan.people.approver, plan.service) == (
        "Ada: ops",
        "no",
        "网上商店",
    )
    assert [objective.limit for objective in plan.objectives[:1]] == (
        [] if scenario == "tabletop" else [1800]
    )
    assert ("the RPO is not measured" in plan.exclusions) == (len(plan.objectives) == 1)


def test_a_probe_that_a_pod_cannot_judge_is_a_mistake_of_the_file(tmp_path: Path) -> None:
    """It is reported before a cluster is made."""
    probe = "objectives: {rto: 1m}\nprobe: {url: 'http://web.shop.svc/', inside: true%s}\n"
    with pytest.raises(FileProblems, match="cannot see the HTTP status"):
        files.load(drill_file(tmp_path, f"{LOCAL}{probe % ''}steps: [{FAULT}]"))
    assert files.load(
        drill_file(tmp_path, f"{LOCAL}{probe % ', expect: Tea'}steps: [{FAULT}]")
    ).spec.probe.inside

"""`k8sha findings`, `explain`, `fix`, `accept` and `summary` on a recorded run."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.results.exceptions import read
from tests.unit.results.test_model import result

CAUSE = "failed-app-rep-001"
ACCEPT = ("--until=2999-01-01", "--reason=by design", "--owner=shop")
KUBECTL = """#!/bin/sh
case "$*" in *kube-system*) printf %s "$CLUSTER_UID"; exit ;; esac
printf '%s\\n' "$*" >> "$CALLS"
"""


def scale(namespace: str, name: str, managed_by: str = "") -> Fix:
    change = Change(
        "patch",
        "apps/v1",
        "Deployment",
        name,
        namespace,
        {"spec": {"replicas": 2}},
        "merge",
        managed_by,
    )
    return Fix("Run two replicas.", (change,))


def finding(subject: str, code: str, fix: Fix | None = None, **fields: str) -> dict[str, Any]:
    patch = {"fix": fix.as_dict()} if fix else {}
    return {
        "subject": subject,
        "verdict": "failed",
        "seen": "it is wrong",
        "code": code,
        **patch,
        **fields,
    }


def failure(
    check: str, *findings: dict[str, Any], cluster: str = "east", **fields: Any
) -> dict[str, Any]:
    fields |= {"findings": list(findings), "subjects": {"failed": len(findings)}, "unfinished": ""}
    return result(
        "failed", check, cluster, **{"why": "users see errors", "remedy": "ask the owner", **fields}
    )


def write(*results: dict[str, Any], argv: tuple[str, ...] = ()) -> None:
    Path("k8sha-out").mkdir(exist_ok=True)
    Path("k8sha-out/record.jsonl").unlink(missing_ok=True)
    with Record(Path("k8sha-out/record.jsonl")) as record:
        record.append("run.start", {"run": "r1", "clusters": ["east", "west"], "argv": argv})
        for name in ("east", "west"):
            record.append(
                "cluster",
                {"name": name, "uid": f"uid-{name}", "made": False, "context": f"prod-{name}"},
            )
        for data in results:
            record.append("result", data)
        record.append("run.end", {"exitstatus": 1, "other_failures": 0})


@pytest.fixture(autouse=True)
def _run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write(
        failure(
            "APP-REP-001",
            finding("Deployment shop/web", "lonely", scale("shop", "web")),
            finding("Deployment pay/api", "lonely", scale("pay", "api", "Helm release pay/api")),
        ),
        failure(
            "APP-REP-001",
            finding("Deployment shop/cart", "lonely", scale("shop", "cart")),
            cluster="west",
        ),
        failure("APP-LOG-001", finding("Deployment shop/noisy", "chatty"), severity="low"),
        result("not evaluated", "APP-GPU-001", reason="needs a GPU"),
    )


def k8sha(*arguments: str, code: int = 0) -> str:
    completed = CliRunner().invoke(app, arguments)
    assert completed.exit_code == code, completed.output
    return completed.output


def problems(*arguments: str) -> dict[str, dict[str, Any]]:
    """Returns the problems that `k8sha findings` lists, by the name of their object."""
    listed = json.loads(k8sha("findings", "--json", *arguments))["problems"]
    return {problem["object"].rpartition("/")[2]: problem for problem in listed}


def run_shell(script: Path, uid: str = "") -> tuple[int, list[str]]:
    """Runs a script with a kubectl that only logs its arguments. Returns the exit code and the calls."""
    kubectl, calls = Path("bin/kubectl").absolute(), Path("calls").absolute()
    kubectl.parent.mkdir(exist_ok=True)
    kubectl.write_text(KUBECTL)
    kubectl.chmod(0o755)
    calls.write_text("")
    env = {
        "PATH": f"{kubectl.parent}:{os.environ['PATH']}",
        "CALLS": str(calls),
        "CLUSTER_UID": uid,
    }
    return processes.run(
        ["sh", script], timeout=60, env=env, check=False
    ).code, calls.read_text().splitlines()


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        ([], "api cart noisy web"),
        (["--cluster=west"], "cart"),
        (["--namespace=pay"], "api"),
        (["--check=app-log"], "noisy"),
        (["--severity=high"], "api cart web"),
        (["--search=SHOP app-rep", "--cluster=east"], "web"),
        (["--consequence=broken"], ""),
    ],
)
def test_findings_filters(filters: list[str], expected: str) -> None:
    assert sorted(problems(*filters)) == expected.split()


def test_findings_says_what_it_does_not_show() -> None:
    text = k8sha("findings", "k8sha-out", "--cluster=west")
    assert problems()["cart"]["id"] in text
    assert "3 hidden by the filters" in text
    assert "not checked: 1 check; " in text
    assert "k8sha findings --not-evaluated\n" in text
    assert "needs a GPU\n         APP-GPU-001 on east" in k8sha("findings", "--not-evaluated")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["findings", "--cluster=eats"], "did you mean 'east'?"),
        (["findings", "--check=APP-REP-002"], "did you mean APP-REP-001?"),
        (["findings", "elsewhere"], "there is no such record"),
        (["fix", "faild-app-rep-001"], f"did you mean {CAUSE}"),
        (["fix", "--context=prod"], "--context needs one cluster"),
        (["fix", "--out=k8sha-out"], "the folder is not empty"),
        (["accept", "faild-app-rep-001", *ACCEPT], f"did you mean {CAUSE}"),
        (["explain", "AVL-PBD-001"], "AVL-PDB-001"),
    ],
)
def test_an_unknown_name_is_a_usage_error_with_a_suggestion(
    arguments: list[str], message: str
) -> None:
    assert message in k8sha(*arguments, code=2)


def test_explain_knows_a_check_without_a_run(tmp_path: Path) -> None:
    Path("k8sha-out/record.jsonl").unlink()
    assert "PodDisruptionBudget" in k8sha("explain", "avl-pdb-001")
    assert "AVL-WRK-001" in k8sha("explain", "single-replica")
    source = '@check("OUR-ABC-001", "It holds", severity="low", impact="observe", why="it is ours")\ndef test_a(): pass'
    (tmp_path / "test_ours.py").write_text(f"from pytest_k8sha import check\n{source}\n")
    assert "why:         it is ours" in k8sha("explain", "OUR-ABC-001", "--checks=test_ours.py")


def test_explain_shows_the_objects_and_their_patches() -> None:
    for reference in ("APP-REP-001", CAUSE, problems()["cart"]["id"]):
        text = k8sha("explain", reference)
        assert "users see errors" in text
        assert "kubectl --context=prod-west -n shop patch deployment" in text
        assert ("shop/web" in text) is (reference in {"APP-REP-001", CAUSE})
    assert "not evaluated on east: needs a GPU" in k8sha("explain", "APP-GPU-001")


def test_explain_shows_the_remedy_of_each_part_that_has_no_patch():
    findings = [
        finding(f"Deployment shop/{name}", "single-replica", remedy=f"replicate-{name}")
        | {"object": {"kind": "Deployment", "namespace": "shop", "name": name}}
        for name in "abcd"
    ]
    write(failure("AVL-WRK-001", *findings))

    text = k8sha("explain", "single-replica")

    assert text.count("includes:") == len(findings)
    assert [part["remedy"] for part in findings if part["remedy"] not in text] == []


def test_the_output_of_fix_runs_only_the_patches_each_on_its_cluster() -> None:
    """A managed object is left alone, and text from a cluster is not run."""
    text = k8sha("fix", "--suggestions")
    assert "Helm release pay/api manages Deployment api" in text
    assert "#     replicas: 2" in text
    assert text.index("need a decision") < text.index("shop/noisy") < text.index("ask the owner")
    Path("script").write_text(text)
    code, calls = run_shell(Path("script"))
    assert (code, sorted((call.split()[0], call.split()[5]) for call in calls)) == (
        0,
        [("--context=prod-east", "web"), ("--context=prod-west", "cart")],
    )
    assert "kubectl --context=mine -n shop" in k8sha("fix", "--cluster=west", "--context=mine")


def test_names_stay_text_in_commands_and_file_names() -> None:
    name = "../a b'; touch ran #"
    write(
        failure(
            "APP-REP-001", finding("Deployment shop/x\ntouch ran", "lonely", scale("shop", name))
        )
    )
    k8sha("fix", "--out=fixes")
    assert sorted(path.name for path in Path("fixes/east").iterdir()) == [
        "01-shop-deployment-a-b-touch-ran.patch.yaml",
        "apply.sh",
    ]
    code, (call,) = run_shell(Path("fixes/east/apply.sh"), "uid-east")
    assert (code, name in call, Path("ran").exists()) == (0, True, False)


def test_the_script_changes_nothing_on_another_cluster() -> None:
    assert "Helm release pay/api" in k8sha("fix", "--suggestions", "--out=fixes")
    assert run_shell(Path("fixes/east/apply.sh"), "uid-west") == (1, [])
    code, (call,) = run_shell(Path("fixes/east/apply.sh"), "uid-east")
    assert (code, " web " in call) == (0, True)
    (patch,) = Path("fixes/west").glob("*.yaml")
    assert yaml.safe_load(patch.read_text()) == {"spec": {"replicas": 2}}
    assert "shop/noisy" in Path("fixes/DECISIONS.txt").read_text()


def test_a_change_is_made_once_and_none_follows_a_deletion() -> None:
    delete = Fix("Delete it.", (Change("delete", "apps/v1", "Deployment", "web", "shop"),))
    write(
        failure("APP-ONE-001", finding("Deployment shop/a", "first", delete), severity="critical"),
        failure("APP-TWO-001", finding("Deployment shop/b", "second", delete)),
        failure(
            "APP-TRE-001",
            finding("Deployment shop/c", "third", scale("shop", "web")),
            severity="low",
        ),
    )
    Path("script").write_text(k8sha("fix", "--suggestions"))
    assert [call.split()[3] for call in run_shell(Path("script"))[1]] == ["delete"]
    assert "step 1 changes Deployment shop/web too" in Path("script").read_text()


def test_accept_takes_a_problem_and_then_the_rest_of_its_entry() -> None:
    """The first exception keeps its reason."""
    k8sha("accept", problems()["web"]["id"], "--until=2999-01-01", "--reason=first")
    assert sorted(problems()) == ["api", "cart", "noisy"]
    k8sha("accept", CAUSE, *ACCEPT)
    assert sorted(rule.reason for rule in read(Path("exceptions.yaml"))) == [
        "by design",
        "by design",
        "first",
    ]
    assert (list(problems()), len(problems("--accepted"))) == (["noisy"], 4)
    assert "kubectl" not in k8sha("fix")


def test_report_has_the_problems_as_json() -> None:
    report = json.loads(k8sha("report", "k8sha-out", "--json"))
    assert report["problems"] == list(problems().values())
    assert {entry["cause"]: len(entry["problems"]) for entry in report["todo"]} == {
        CAUSE: 3,
        "failed-app-log-001": 1,
    }


def test_suggested_commands_read_the_same_run() -> None:
    Path("k8sha-out").rename("other run")
    assert "k8sha findings '--record=other run' --namespace=shop" in k8sha(
        "report", "other run", "--namespace=shop"
    )


def test_the_summary_of_a_job_starts_with_the_problems() -> None:
    case = '<testcase name="t"><failure message="no">output</failure></testcase>'
    Path("k8sha-out/junit.xml").write_text(f"<testsuite>{case}</testsuite>")
    visible, _, folded = k8sha("summary", "k8sha-out/junit.xml").partition("<details>")
    assert visible.startswith("### 1 of 1 test failed\n\n```text\n")
    assert (f"[{CAUSE}]" in visible, "output" in folded) == (True, True)

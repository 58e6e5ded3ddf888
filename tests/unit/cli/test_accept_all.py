"""`k8sha accept --all` accepts what is open today, and nothing that appears later."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results import threshold
from pytest_k8sha.results.exceptions import read
from pytest_k8sha.results.problems import problems
from tests.unit.cli.test_problem_commands import ACCEPT, failure, finding, k8sha, write
from tests.unit.results.test_model import result


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def single(*names, **fields):
    findings = [finding(f"Deployment {name}", "single-replica", **fields) for name in names]
    return failure("AVL-WRK-001", *findings)


def unsure(*subjects):
    findings = [finding(subject, "", verdict="inconclusive") for subject in subjects]
    counts = {"inconclusive": len(findings), "passed": 1}
    return result("inconclusive", "AVL-WRK-003", findings=findings, subjects=counts, unfinished="")


def accept_all(*options):
    return json.loads(k8sha("accept", "--all", *ACCEPT, "--json", *options))


def still_open():
    """The subjects that no exception accepts."""
    model, _ = recorded_run.read([], None)
    return sorted(f.subject for r in model.results for f in r.findings if not f.accepted)


def test_the_run_passes_afterwards_with_one_exception_for_each_cause():
    write(
        single("shop/web", "shop/cart", "pay/api"),
        failure("APP-LOG-001", finding("Deployment shop/web", "chatty", suggestion=True)),
        unsure("Deployment shop/a", "Deployment shop/b*"),
    )
    assert accept_all()["not_accepted"] == []

    model, _ = recorded_run.read([], None)
    assert threshold.reasons(model, "any") == []
    assert len(read(Path("exceptions.yaml"))) == 3
    assert accept_all()["accepted"] == []
    assert "3 problems and 1 suggestion accepted" in k8sha("report", "k8sha-out", "--details")


def test_a_new_object_with_an_accepted_cause_is_reported():
    write(single("shop/web"), unsure("Deployment shop/b*"))
    accept_all()

    write(single("shop/web", "shop/new"), unsure("Deployment shop/b*", "Deployment shop/b2"))
    assert still_open() == ["Deployment shop/b2", "Deployment shop/new"]


def test_a_new_object_in_the_problem_of_a_namespace_is_reported():
    def omitted(*names):
        findings = [finding(f"ConfigMap shop/{name}", "omitted") for name in names]
        return failure("RST-MAN-003", *findings)

    write(omitted("old"))
    accept_all()

    write(omitted("old", "new"))
    assert len(problems(recorded_run.read([], None)[0])) == 1
    assert still_open() == ["ConfigMap shop/new"]


def test_a_suggestion_that_becomes_a_problem_is_reported():
    write(single("shop/web", suggestion=True))
    accept_all()
    assert still_open() == []

    write(single("shop/web"))
    assert still_open() == ["Deployment shop/web"]


def test_an_earlier_exception_keeps_its_reason_and_an_expired_one_is_replaced():
    write(single("shop/web", "pay/api"))
    k8sha("accept", "single-replica", "--namespace=shop", "--until=2999-01-01", "--reason=first")
    [rule] = accept_all()["accepted"]
    assert rule["objects"] == ["Deployment pay/api"]

    path = Path("exceptions.yaml")
    path.write_text(path.read_text().replace("2999", "2020"))
    accept_all()
    assert (still_open(), read(path)[0].reason) == ([], "first")


def test_a_filter_accepts_only_its_namespace():
    write(single("shop/web", "pay/api"))
    accept_all("--namespace=shop")
    assert still_open() == ["Deployment pay/api"]


def test_it_names_each_result_that_still_fails_and_accepts_the_rest():
    write(
        single("shop/web"),
        unsure(CONTROL),
        result("inconclusive", "APP-ERR-001", reason="the server timed out"),
        result("failed", "APP-AST-001", reason="assert 1 == 2"),
        failure("APP-BIG-001", finding("Pod shop/a", "big")) | {"subjects": {"failed": 3000}},
    )
    left = {item["check"]: item["reason"] for item in accept_all()["not_accepted"]}

    model, _ = recorded_run.read([], None)
    assert left.keys() == {r.name for r in threshold.failing(model, "any")}
    assert len(set(left.values())) == len(left) == 4
    assert "the server timed out" in k8sha("accept", "--all", *ACCEPT)


@pytest.mark.parametrize(
    "arguments", [["single-replica", *ACCEPT], ["--all-namespaces", *ACCEPT], ["--reason=no date"]]
)
def test_a_mistake_writes_nothing(arguments):
    write(single("shop/web"))
    k8sha("accept", "--all", *arguments, code=2)
    assert not Path("exceptions.yaml").exists()

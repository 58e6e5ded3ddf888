"""The linter on a platform for which tree-sitter has no wheel."""

import sys
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files, skipped
from pytest_k8sha.models.scripts import shell, shell_syntax

WEB = Path(__file__).parents[1] / "data" / "lint" / "good" / "web.yaml"


@pytest.fixture(autouse=True)
def no_parser(monkeypatch):
    monkeypatch.setitem(sys.modules, "tree_sitter", None)
    monkeypatch.setattr(shell_syntax, "has_parser", lambda: False)
    # Without the results of other tests.
    monkeypatch.setattr(shell, "parse", shell.parse.__wrapped__)


def lint(command):
    objects = list(yaml.safe_load_all(WEB.read_text()))
    deployment = next(obj for obj in objects if obj["kind"] == "Deployment")
    deployment["spec"]["template"]["spec"]["containers"][0]["command"] = command

    return linter.lint(files.Texts([files.Text("web.yaml", yaml.safe_dump_all(objects))]))


def test_an_object_with_a_script_is_named_as_not_checked():
    result = lint(["sh", "-c", "migrate && exec serve"])

    assert [entry.kind for entry in result.skipped if entry.reason == skipped.NO_SHELL_PARSER] == [
        "Deployment"
    ]
    assert {finding.code for finding in result.findings} == {
        finding.code for finding in lint(["serve"]).findings
    }


def test_an_object_without_a_script_is_checked_completely():
    result = lint(["serve"])

    assert skipped.NO_SHELL_PARSER not in {entry.reason for entry in result.skipped}

"""The linter on the examples that come with Chaos Mesh, from its Go module."""

from __future__ import annotations

import json
import os
import shutil
from pathlib import Path

import pytest

from pytest_k8sha import _process
from pytest_k8sha.chaos.lint.fix import fix
from pytest_k8sha.chaos.lint.linter import Linter

MODULE = "github.com/chaos-mesh/chaos-mesh"
CURRENT, OLD = "v0.9.1-0.20260902003049-47411975a8cb", "v1.2.4"
"""Go knows the releases 2.x by commit only; this one has the chart of 2.8."""


def examples(version: str) -> dict[str, str]:
    """The texts by path, from Go's module cache: a test downloads nothing."""
    argv, folder = ["go", "mod", "download", "-json", f"{MODULE}@{version}"], None
    if shutil.which("go"):
        done = _process.run(argv, env={**os.environ, "GOPROXY": "off", "GOSUMDB": "off"}, timeout=120, check=False)
        folder = json.loads(done.stdout or "{}").get("Dir")
    if not folder:
        pytest.skip(f"not run: the examples are not on this machine; `{' '.join(argv)}` gets them")
    root = Path(folder, "examples")
    texts = {str(path.relative_to(root)): path.read_text() for path in root.rglob("*.yaml")}
    return {path: text for path, text in texts.items() if "apiVersion: chaos-mesh.org/" in text}


def errors(text: str) -> set[str]:
    return {finding.rule.id for finding in Linter().text(text, "example.yaml") if finding.severity == "error"}


def test_current_examples_have_no_false_error() -> None:
    """One example is wrong: it has `value`, and the controller reads `returnValue` (chaosimpl/jvmchaos/impl.go)."""
    texts = examples(CURRENT)
    assert len(texts) >= 40
    wrong = {path: rules for path, text in texts.items() if (rules := errors(text))}
    assert wrong == {"jvm/jvm-return-example.yaml": {"CHL-580"}}


def test_old_examples_are_reported_and_repaired() -> None:
    """What remains needs a decision: the namespace of the pods (CHL-207), and JVM faults, whose agent 2.x replaced."""
    texts = examples(OLD)
    scheduled = [path for path, text in texts.items() if "\n  scheduler:" in text]
    assert len(scheduled) >= 25
    assert [path for path in scheduled if not errors(texts[path]) - {"CHL-207"}] == []
    remaining = {path for path, text in texts.items() if errors(fix(text).text) - {"CHL-207"}}
    assert remaining == {path for path, text in texts.items() if "kind: JVMChaos" in text}

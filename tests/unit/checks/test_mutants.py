"""Mutant files: strict, and a change that changes nothing is a mistake."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.errors import FileProblems
from tests.mutants.proofs import proofs


def _write(folder: Path, text: str) -> Path:
    path = folder / "tenancy" / "broken.yaml"
    path.parent.mkdir()
    path.write_text(text)
    return path


def test_a_mutant_changes_deletes_and_adds(tmp_path: Path) -> None:
    """A merge patch, a deletion and an overlay, over objects that stay as they were."""
    _write(
        tmp_path,
        "title: broken\nchecks: [TEN-ACC-001]\n"
        "patch:\n- {kind: Role, name: a, patch: {rules: [x], drop: null}}\n- {kind: Secret, delete: true}\n"
        "overlay: [{kind: ConfigMap, metadata: {name: new}}]\n",
    )
    found = mutants.load([tmp_path])["tenancy/broken"]
    good = [
        {"kind": "Role", "metadata": {"name": "a"}, "rules": [], "drop": 1},
        {"kind": "Role", "metadata": {"name": "b"}, "rules": []},
        {"kind": "Secret", "metadata": {"name": "s"}},
    ]
    assert found.changed(good) == [
        {"kind": "Role", "metadata": {"name": "a"}, "rules": ["x"]},
        {"kind": "Role", "metadata": {"name": "b"}, "rules": []},
        {"kind": "ConfigMap", "metadata": {"name": "new"}},
    ]
    assert good[0]["drop"] == 1


def test_a_change_that_fits_nothing_is_refused(tmp_path: Path) -> None:
    """Such a mutant would be the good set-up, and its check would have to fail on that."""
    _write(
        tmp_path,
        "title: broken\nchecks: [TEN-ACC-001]\npatch: [{kind: Role, name: none, delete: true}]\n",
    )
    with pytest.raises(ValueError, match="there is no Role none"):
        mutants.load([tmp_path])["tenancy/broken"].changed([])


def test_mutants_add_up_to_one_set_up() -> None:
    """Their checks, restore plans and damage are all in it. Where two contradict each other, nothing could be told
    apart, and that is refused."""

    def mutant(name: str, check: str, **parts: object) -> mutants.Mutant:
        return mutants.Mutant.model_validate(
            {"name": name, "title": name, "checks": [check], "together": "t", **parts}
        )

    old = mutant(
        "old",
        "RST-ETC-006",
        plan={"etcd": {"snapshot": "old.db"}},
        spoil=[{"file": "a", "op": "remove"}],
    )
    plain = mutant(
        "plain", "RST-ETC-004", plan={"etcd": {"bump": 0}}, spoil=[{"file": "b", "op": "remove"}]
    )
    whole = mutants.union([old, plain])
    assert (whole.checks, whole.plan) == (
        ["RST-ETC-004", "RST-ETC-006"],
        {"etcd": {"snapshot": "old.db", "bump": 0}},
    )
    assert [damage.file for damage in whole.spoil] == ["a", "b"]
    with pytest.raises(ValueError, match="other: its plan contradicts another one of t"):
        mutants.union([plain, mutant("other", "RST-ETC-004", plan={"etcd": {"bump": 7}})])


def test_every_mistake_is_reported_with_its_line(tmp_path: Path) -> None:
    """An unknown key, a wrong id and a missing title, at once."""
    path = _write(tmp_path, "checks: [ACC-1]\nsay: [x]\n")
    with pytest.raises(FileProblems) as caught:
        mutants.load([path])
    message = str(caught.value)
    assert "3 errors" in message
    assert "title" in message
    assert ":2: say" in message


def test_merge_follows_rfc_7386() -> None:
    """The examples of appendix A that differ in kind."""
    assert mutants.merge({"a": "b"}, {"a": None}) == {}
    assert mutants.merge({"a": ["b"]}, {"a": "c"}) == {"a": "c"}
    assert mutants.merge({"a": {"b": "c"}}, {"a": {"b": "d", "c": None}}) == {"a": {"b": "d"}}
    assert mutants.merge({"a": "foo"}, "bar") == "bar"
    assert mutants.merge({}, {"a": {"bb": {"ccc": None}}}) == {"a": {"bb": {}}}


def test_few_mutants_prove_every_check() -> None:
    """One that shares a cluster is preferred to one that has its own, and none is chosen whose checks others fail."""

    def mutant(*checks: str, **more: Any) -> mutants.Mutant:
        return mutants.Mutant(
            title="broken", checks=[f"TEN-ACC-00{check}" for check in checks], **more
        )

    known = {
        "dear": mutant("1", "2", cluster={"nodes": 1}),
        "first": mutant("1"),
        "second": mutant("2", "3"),
        "third": mutant("3"),
        "apart": mutant("4", cluster={"nodes": 1}),
    }
    assert proofs(known) == {"first", "second", "apart"}

"""The pytest process of `k8sha run` frees what finished checks leave behind."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.plugin import memory
from pytest_k8sha.plugin.session import KEY


def test_a_report_loses_its_findings_and_other_plugins_keep_theirs() -> None:
    result = {"verdict": "failed", "findings": [{"subject": "web"}]}
    report: Any = SimpleNamespace(k8sha=result)
    memory.pytest_runtest_logreport(report)
    assert report.k8sha == {"verdict": "failed", "findings": []}
    assert result["findings"] == [{"subject": "web"}]


@pytest.mark.parametrize(
    ("following", "many", "releases"),
    [
        ("a/test_one.py", 0, 0),
        ("a/package/test_two.py", 0, 0),
        ("b/test_one.py", 0, 1),
        ("b/test_one.py", 10**12, 0),
    ],
)
def test_only_a_large_process_releases_results_and_only_after_a_suite(
    monkeypatch: pytest.MonkeyPatch, following: str, many: int, releases: int
) -> None:
    released: list[bool] = []
    cluster = SimpleNamespace(snapshot=SimpleNamespace(release=lambda: released.append(True)))
    config = SimpleNamespace(stash={KEY: SimpleNamespace(fleet={"a": cluster})})
    items: Any = [
        SimpleNamespace(path=bundled("suites") / path, config=config)
        for path in ("a/test_one.py", following)
    ]
    monkeypatch.setattr(memory, "MANY_OBJECTS", many)
    list(memory.pytest_runtest_protocol(*items))
    assert len(released) == releases

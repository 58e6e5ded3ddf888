"""A user's tests on the page of pytest-html and in the report, in a real Chromium."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.runtime import processes
from tests.child import LIGHT
from tests.integration.helpers.browser import (
    PHONE,
    Visitor,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
    unfold,
)
from tests.unit.failover_sample import traffic, writes

if TYPE_CHECKING:
    from pathlib import Path

MARKUP = "<em>shop</em>"
TESTS = f"""
import pytest

def test_passes(judge):
    judge.timelines.append({traffic(subject=MARKUP)!r})
    judge.table("backups", [{{"method": "built-in copy", "namespace": {MARKUP!r}}}])
    judge.passed("guestbook")

@pytest.mark.parametrize("name", [{MARKUP!r}])
def test_fails(judge, name):
    judge.timelines += {[traffic(), writes()]!r}
    raise AssertionError(name + " has lost writes")
"""
PAGES = ["report.html", "report-k8sha.html"]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has both pages of a run with one passed and one failed test."""
    path = tmp_path_factory.mktemp("pages")
    (path / "test_shop.py").write_text(TESTS)

    command = [
        sys.executable,
        "-m",
        "pytest",
        *LIGHT,
        "--html=report.html",
        "--self-contained-html",
    ]
    environment = os.environ | {"K8SHA_STATE": str(path / "state")}
    run = processes.run(command, cwd=path, env=environment, check=False, timeout=180)
    assert run.code == 1
    return path


@pytest.mark.parametrize("name", PAGES)
def test_timelines_and_tables_need_no_click(visit: Visitor, folder: Path, name: str) -> None:
    page = visit(folder / name)

    assert page.locator(".tl-svg:visible").count() == 2
    assert "built-in copy" in page.inner_text("body")


@pytest.mark.parametrize("name", PAGES)
def test_the_text_of_a_test_stays_text(visit: Visitor, folder: Path, name: str) -> None:
    page = visit(folder / name)

    assert MARKUP in page.inner_text(".cause")
    assert page.locator("em").count() == 0


def test_the_report_opens_with_the_failure(visit: Visitor, folder: Path) -> None:
    page = visit(folder / "report-k8sha.html")

    assert on_first_screen(page, ".test-failed .cause")
    assert on_first_screen(page, ".test-failed .tl-lost")


@pytest.mark.parametrize("dark", [False, True])
def test_the_report_is_accessible_on_a_phone(visit: Visitor, folder: Path, dark: bool) -> None:
    page = visit(folder / "report-k8sha.html", size=PHONE, dark=dark)
    unfold(page)

    assert sideways_overflow(page) == 0
    assert accessibility_violations(page) == []

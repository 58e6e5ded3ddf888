"""The report of a drill in Chromium: on a phone, on a laptop and in print."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import report as drill
from pytest_k8sha.drills.continuity.drill_record import StepEntry, load
from tests.integration.helpers.browser import (
    LAPTOP,
    PHONE,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
)
from tests.unit.drill_sample import DIAGNOSIS, write_drill

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from tests.integration.helpers.browser import Visitor

A4_CONTENT = (680, 1012)
"""The printable area in CSS pixels."""

BROKEN_WORDS = """() => {
  const broken = [], texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode;
    if (text.parentElement.closest('.stacked thead')?.offsetWidth <= 1) continue;
    for (const word of text.data.matchAll(/(?<![A-Za-z0-9])[A-Za-z]{2,}(?![A-Za-z0-9])/g)) {
      const range = new Range();
      range.setStart(text, word.index);
      range.setEnd(text, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map((box) => Math.round(box.top))).size > 1) broken.push(word[0]);
    }
  }
  return broken;
}"""
OUT_OF_VIEW = """() => [...document.querySelectorAll('.tag, tbody td, dd, .cause')]
  .filter((element) => element.getBoundingClientRect().right > document.documentElement.clientWidth
    || (element.matches('.tag') && !element.offsetWidth))
  .map((element) => element.textContent)"""


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("drill")
    (result,) = load(write_drill(folder, rto=(70.2, 71), diagnosis=DIAGNOSIS))
    result.steps["4"] = StepEntry(
        id="1.rollback.1", name="Undo", kind="experiment", verdict=Verdict.INCONCLUSIVE
    )
    result.steps["5"] = StepEntry(
        id="after.1", name="The shop accepts orders again", kind="snapshot"
    )
    return drill.write(result, folder)


def layout_problems(page: Page) -> tuple[int, list[str], list[str]]:
    return sideways_overflow(page), page.evaluate(OUT_OF_VIEW), page.evaluate(BROKEN_WORDS)


@pytest.mark.parametrize("width", [320, 390, 600, 768, 900, 1280])
def test_every_verdict_is_in_view_and_no_word_is_broken(
    visit: Visitor, report: Path, width: int
) -> None:
    assert layout_problems(visit(report, size=(width, 844))) == (0, [], [])


@pytest.mark.parametrize("size", [PHONE, LAPTOP], ids=["phone", "laptop"])
def test_the_first_screen_has_the_verdict_and_its_cause(
    visit: Visitor, report: Path, size: tuple[int, int]
) -> None:
    page = visit(report, size=size)
    assert (on_first_screen(page, ".verdict"), on_first_screen(page, ".cause")) == (True, True)
    assert "0/6 nodes are available" in page.locator(".cause").first.inner_text()
    assert accessibility_violations(page) == []


def test_the_printed_first_page_has_the_whole_first_cause(visit: Visitor, report: Path) -> None:
    page = visit(report, size=A4_CONTENT)
    page.emulate_media(media="print")
    assert on_first_screen(page, ".sheet")
    assert page.locator(".cause p").first.evaluate(
        "(text) => text.scrollHeight <= text.clientHeight + 1"
    )
    assert layout_problems(page) == (0, [], [])

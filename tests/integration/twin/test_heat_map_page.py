"""The list and the heat map in a browser."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.results import make
from tests.integration.helpers.browser import (
    LAPTOP,
    PHONE,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
)
from tests.unit.results.whatif_samples import company, large

if TYPE_CHECKING:
    from pathlib import Path

    from tests.integration.helpers.browser import Visitor


@pytest.mark.parametrize(("size", "dark"), [(LAPTOP, False), (PHONE, True)])
def test_the_answer_comes_first_and_is_accessible(
    visit: Visitor, tmp_path: Path, size: tuple[int, int], *, dark: bool
) -> None:
    page = visit(make([], tmp_path, model=company()), size=size, dark=dark)
    assert on_first_screen(page, ".wi-list li:first-child")
    assert (sideways_overflow(page), accessibility_violations(page)) == (0, [])


def test_all_columns_of_a_large_cluster_fit_on_paper(visit: Visitor, tmp_path: Path) -> None:
    width = 718  # A4 without its margins
    page = visit(make([], tmp_path, model=large()), size=(width, 1000), scripts=False)
    page.emulate_media(media="print")
    boxes = [table.bounding_box() for table in page.locator(".wi-map").all()]
    assert [box and box["x"] + box["width"] <= width for box in boxes] == [True, True], (
        "the worst rows, and the rest"
    )

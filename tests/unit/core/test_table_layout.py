"""Tables as aligned text and as Markdown."""

from __future__ import annotations

from pytest_k8sha.core.tables import aligned_table, markdown_table


def test_columns_are_aligned_without_trailing_spaces() -> None:
    lines = aligned_table([["pod", "state"], ["web-0", "ok"]])

    assert lines == ["pod    state", "web-0  ok"]


def test_a_markdown_table_has_a_separator_below_its_header() -> None:
    lines = markdown_table(["pod", "state"], [["web-0", ""]])

    assert lines == ["| pod | state |", "|---|---|", "| web-0 |  |"]

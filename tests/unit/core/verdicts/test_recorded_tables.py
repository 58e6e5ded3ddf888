"""Rows that are added to a table of the record."""

from __future__ import annotations

from pytest_k8sha.core.verdicts.judge import Judge, add_table_rows


def test_a_row_can_be_completed_after_further_rows_are_added() -> None:
    """A restore adds its row before it knows the result."""
    judge = Judge()
    row = {"result": "not restored"}
    add_table_rows(judge, "restores", [row])
    add_table_rows(judge, "restores", [{"result": "failed"}])

    row["result"] = "restored"

    assert judge.tables["restores"] == [{"result": "restored"}, {"result": "failed"}]

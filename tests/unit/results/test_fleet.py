"""The first page of a report about a fleet: every cluster in a row, and what is wrong with it."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.overview import Overview, remarks
from pytest_k8sha.models.fleet.table import COLUMNS, rights, rows
from pytest_k8sha.results.html.fleet import fleet
from pytest_k8sha.results.merge import merge
from tests.unit.results.test_tables import page, record, words

NOW = 1_000_000.0


def seen() -> Overview:
    base: dict[str, Any] = {
        "version": "v1.36.3",
        "latency": (0.01, 0.02, 0.03),
        "nodes": {"n1": True, "n2": True},
        "credentials_type": "token",
        "credentials_expiry": NOW + 30 * 86400,
        "rights": {"list pods": True},
        "share": {"cpu": 0.4, "memory": 0.5},
    }
    statuses = [
        ClusterStatus("east", uid="1", **base),
        ClusterStatus(
            "west", uid="2", **{**base, "latency": (1.4,), "nodes": {"n1": False, "n2": True}}
        ),
        ClusterStatus(
            "north", failure="no answer within 10 s; its credentials may wait for a login"
        ),
        ClusterStatus("<b>south</b>", uid="4", **base, unread={"health": "403"}),
    ]
    return Overview(statuses, 1.0, remarks(statuses, NOW))


def test_every_cluster_has_a_row() -> None:
    """States, cells and remarks, and question marks for what was not read; the order of columns is the terminal's."""
    found = fleet(merge([record({"fleet": rows(seen(), NOW)})]).results)
    assert found
    assert found.columns == list(COLUMNS)
    assert [(one.name, one.state) for one in found.members] == [
        ("east", "well"),
        ("west", "wrong"),
        ("north", "no answer"),
        ("<b>south</b>", "note"),
    ]
    assert found.members[0].cells == [
        "20 ms",
        "v1.36.3",
        "2/2",
        "yes",
        "token, 30 d",
        "1/1",
        "-",
        "40%",
        "50%",
    ]
    assert found.members[1].remarks == [
        "has 1 of 2 nodes not ready: n1",
        "answers in 1400 ms; the limit is 1000 ms",
    ]
    assert found.members[3].cells[3] == "?"


def test_a_cluster_that_answers_is_reachable_and_not_green() -> None:
    """It may fail every check. One that does not answer is named at the top."""
    html = page({"fleet": rows(seen(), NOW)})
    assert '"#v-none"/></svg>reachable</span>' in html
    assert ("east reachable 20 ms" in words(html), "north unreachable" in words(html)) == (
        True,
        True,
    )
    assert "north did not answer." in html[: html.index("<main")]


def test_the_fleet_comes_first_and_is_escaped() -> None:
    """It stands before the results of the clusters; a report without such a look has no such section."""
    html = page({"fleet": rows(seen(), NOW)})
    assert html.index('id="fleet"') < html.index('id="clusters"')
    assert "<b>south" not in html
    assert "its credentials may wait for a login" in words(html)
    assert 'id="fleet"' not in page({"other": [{"cluster": "east"}]})


def test_what_each_context_may_do() -> None:
    """The verbs of each kind, in the order in which they were asked. A cluster that did not answer, or gave only some
    of its rights, has question marks: what was not seen is neither allowed nor denied."""
    full = {"get pods": True, "list pods": True, "get nodes": True, "list nodes": True}
    statuses = [
        ClusterStatus("admin", rights=full),
        ClusterStatus(
            "viewer", rights={**full, "get pods": False, "get nodes": False, "list nodes": False}
        ),
        ClusterStatus(
            "slow", rights={"get pods": True}, unread={"rights": "there was no time left"}
        ),
        ClusterStatus("gone", failure="no answer"),
    ]
    table = rights(Overview(statuses))
    assert table == [
        {"cluster": "admin", "nodes": "all", "pods": "all"},
        {"cluster": "viewer", "nodes": "none", "pods": "list"},
        {"cluster": "slow", "nodes": "?", "pods": "?"},
        {"cluster": "gone", "nodes": "?", "pods": "?"},
    ]
    assert rights(Overview([statuses[2]])) == [{"cluster": "slow", "pods": "?"}]
    assert rights(Overview([statuses[3]])) == []
    html = page({"fleet": rows(Overview(statuses), NOW), "rights": table})
    assert "nodes pods admin all all viewer none list slow ? ?" in words(
        html[: html.index('id="clusters"')]
    )


def test_a_record_without_rights_is_shown() -> None:
    """Earlier versions did not write them."""
    assert "What each context may do" not in page({"fleet": rows(seen(), NOW)})

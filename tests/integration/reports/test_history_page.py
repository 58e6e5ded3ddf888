"""The history page in Chromium, and the history of a store in an S3 service."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import TYPE_CHECKING

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core import clock
from pytest_k8sha.nightly.stored_history import write_page
from pytest_k8sha.nightly.stores import open_store
from tests.integration.helpers import s3
from tests.integration.helpers.browser import (
    LAPTOP,
    PHONE,
    Visitor,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
    unfold,
)  # fmt: skip
from tests.unit.history_sample import (
    BUDGET,
    START,
    WEB,
    checks,
    finding,
    night,
    quarter,
    result,
    write,
)

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(scope="module")
def history_page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Thirty nights of four teams, with a gap, a passed and a failed trial, and an exception."""
    root = tmp_path_factory.mktemp("history")
    quarter(root, nights=30, findings=16)
    trial = [
        finding("Deployment shop/app-0"),
        finding("Deployment payments/app-1", "failed", "objective-missed"),
    ]
    write(root / "trials" / "record.jsonl", 20.5, [result("AVL-SRV-003", *trial, impact="disrupt")])
    rule = {
        "check": BUDGET,
        "cluster": "prod",
        "subject": "*",
        "code": "missing-budget",
        "until": "2026-04-05",
    }
    (root / "accepted.yaml").write_text(
        json.dumps({"exceptions": [{**rule, "reason": "planned", "owner": "Ada"}]})
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clock, "wall", lambda: START + timedelta(days=29.3))
        done = CliRunner().invoke(
            app, ["history", str(root), f"--out={root}", f"--exceptions={root}/accepted.yaml"]
        )
    assert done.exit_code == 0, done.output
    return root / "history.html"


@pytest.mark.parametrize(("size", "dark"), [(LAPTOP, False), (PHONE, True)])
def test_the_page_fits_and_is_accessible(
    visit: Visitor, history_page: Path, size: tuple[int, int], dark: bool
) -> None:
    page = visit(history_page, size=size, dark=dark)
    assert on_first_screen(page, ".trend.all svg")
    unfold(page)
    assert (sideways_overflow(page), accessibility_violations(page)) == (0, [])


def test_a_gap_is_drawn_and_is_in_the_table(visit: Visitor, history_page: Path) -> None:
    page = visit(history_page, scripts=False)
    gap, plot = (
        page.locator(".trend.all rect.gap").bounding_box(),
        page.locator(".trend.all svg").bounding_box(),
    )
    assert gap
    assert plot
    assert (gap["width"] / plot["width"], gap["height"] / plot["height"]) == pytest.approx(
        (2 / 30, 1), abs=0.01
    )
    page.get_by_text("The charts as a table").click()
    assert (
        page.locator("#nights tr", has_text="2026-03-16 to 2026-03-17").locator("td").inner_text()
        == "no data"
    )


def test_an_empty_cell_leads_to_its_command(visit: Visitor, history_page: Path) -> None:
    page = visit(history_page, size=PHONE, scripts=False)
    page.locator(".faults tr", has_text="shop/app-0").locator("[data-label=Update] a").click()
    command = page.locator(".fault-commands li:target code")
    assert command.is_visible()
    assert command.inner_text().startswith(
        "k8sha run AVL-SRV-001 --cluster prod=context:eu,ceiling=disrupt,uid=uid-1"
    )


def test_print_shows_the_folded_content(visit: Visitor, history_page: Path) -> None:
    page = visit(history_page, size=(718, 1000))  # A4 without its margins
    page.emulate_media(media="print")
    shown = "element => element.checkVisibility()"
    assert all(
        page.locator(selector).first.evaluate(shown)
        for selector in ("#nights", ".fault-commands code")
    )
    assert sideways_overflow(page) == 0


def test_a_bucket_is_read_and_gets_the_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root = tmp_path / "store"
    night(root, 0, checks({BUDGET: [WEB]}))
    night(root, 1, checks())
    write(
        root / "trials" / "a" / "record.jsonl",
        2,
        [result("AVL-SRV-003", finding(WEB), impact="disrupt")],
    )
    with s3.service() as url:
        for name, value in {
            **s3.KEYS,
            "aws_endpoint_url": url,
            "aws_default_region": s3.REGION,
        }.items():
            monkeypatch.setenv(name.upper(), value)
        store = open_store("s3://bare/k8sha")
        for path in root.rglob("*.jsonl"):
            store.put(str(path.relative_to(root)), path.read_bytes())
        done = CliRunner().invoke(app, ["history", store.location, "--json", f"--out={tmp_path}"])
        assert [item["open"] for item in json.loads(done.stdout)["nights"][:2]] == [1, 0]
        assert write_page(store) == "history: s3://bare/k8sha/history.html"
        assert b"1 proved" in (store.get("history.html") or b"")
        store.delete("nights/n0")
        assert [bool(store.get(f"nights/{name}/record-prod.jsonl")) for name in ("n0", "n1")] == [
            False,
            True,
        ]

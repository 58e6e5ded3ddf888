"""After any one file or folder is deleted, edited, swapped or duplicated, the first page is unchanged or names a new
irregularity.

In the team's own files, an edit removes an entry, or changes a date or an objective. Their free text is not chained.
"""

from __future__ import annotations

import logging
import random
import re
import shutil
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.drills.continuity import follow_up, history
from pytest_k8sha.drills.continuity.period import Period
from tests import thorough
from tests.unit import year_sample
from tests.unit.audits.packs import first_page, rewrite, write_key
from tests.unit.year_sample import day_of, write_drill, write_night, write_tabletop

WEEK = "2025-03-29..2025-04-03"
CHANGES_PER_SEED = 8


@pytest.fixture(autouse=True)
def _in_january(monkeypatch):
    monkeypatch.setattr(clock, "wall", lambda: datetime(2026, 1, 15, tzinfo=UTC))


@pytest.fixture(scope="module")
def week(tmp_path_factory):
    """Has one of everything that a year has, so that few changes reach each kind of file."""
    folder = tmp_path_factory.mktemp("week")
    schedule = [
        ("03-29", "Loss of a zone", "shop-zone"),
        ("03-30", "Loss of the region", "region-tabletop"),
        ("03-31", "Restore of the index", "search-restore"),
        ("04-02", "Restore of the ledger", "payments-restore"),
    ]
    year_sample.write_files(folder, schedule)
    write_drill(folder, "03-29", "shop-zone", 950)
    write_tabletop(folder, "03-30", "03-30", {"Print the list of contacts": "2026-06-30"})
    write_drill(folder, "04-01", "shop-zone", 5)
    follow_up.update([folder / "improvements.yaml"], history.load([folder], day_of("12-31")))

    restores = (year_sample.payments_restore("04-02"),)
    write_drill(folder, "04-02", "payments-restore", 5, restores=restores)
    for day in Period.parse(WEEK).days:
        write_night(folder, day)
    return folder


@pytest.fixture(scope="module")
def year(tmp_path_factory):
    folder = tmp_path_factory.mktemp("year")
    year_sample.write_year(folder)
    return folder


def delete(path: Path, _root: Path, _chance: random.Random) -> None:
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink()


def edit(path: Path, _root: Path, chance: random.Random) -> None:
    if path.is_dir():
        path.rename(path.with_name(f"{path.name}-renamed"))
    elif path.name in {"bia.yaml", "schedule.yaml", "improvements.yaml"}:
        edit_plan(path, chance)
    elif path.suffix == ".jsonl" and path.name != "samples.jsonl" and chance.random() < 0.5:
        edit_with_new_hashes(path, chance)
    else:
        content = bytearray(path.read_bytes())
        position = chance.randrange(len(content))
        if chance.random() < 0.3:
            del content[position:]
        else:
            content[position] ^= 1
        path.write_bytes(content)


def edit_plan(path: Path, chance: random.Random) -> None:
    document = yaml.safe_load(path.read_text())
    entries = document.get("services") or document.get("improvements")
    entries = entries or document["annual_drills"][0]["drills"]

    entry = chance.choice(entries)
    if chance.random() < 0.5:
        entries.remove(entry)
    elif "rto" in entry:
        entry[chance.choice(["rto", "rpo"])] = "48h"
    else:
        entry["date" if "date" in entry else "created_at"] = day_of("2026-01-10")
    path.write_text(yaml.safe_dump(document))


def edit_with_new_hashes(path: Path, chance: random.Random) -> None:
    def change(lines):
        line = chance.choice(lines)
        choice = chance.randrange(3)
        if choice == 0 and len(lines) > 1:
            lines.remove(line)
        elif choice == 1:
            line["time"] = re.sub(r"^\d+", chance.choice(["2019", "2031"]), line["time"])
        else:
            line["data"] |= {"verdict": "passed", "findings": [], "exceptions": [], "note": 1}

    rewrite(path, change)


def swap(path: Path, root: Path, chance: random.Random) -> None:
    others = [
        other
        for other in sorted(root.rglob("*"))
        if other.is_dir() == path.is_dir()
        and not (other.is_relative_to(path) or path.is_relative_to(other))
    ]
    alike = [other for other in others if other.suffix == path.suffix]
    other = chance.choice(alike if alike and chance.random() < 0.8 else others)

    aside = root / "aside"
    path.rename(aside)
    other.rename(path)
    aside.rename(other)


def duplicate(path: Path, _root: Path, chance: random.Random) -> None:
    name = f"{path.stem}-copy{path.suffix}"
    if path.stem.isdigit() and chance.random() < 0.5:
        name = f"{int(path.stem) + 5000:08}{path.suffix}"

    copy = shutil.copytree if path.is_dir() else shutil.copy
    copy(path, path.with_name(name))


def choose_path(root: Path, chance: random.Random) -> Path:
    """Chooses a kind of path first, so that the many nights do not crowd out the rest."""
    by_kind: dict[str, list[Path]] = {}
    for path in sorted(root.rglob("*")):
        kind = re.sub(r"[\w-]*\d[\w-]*", "N", path.relative_to(root).as_posix())
        by_kind.setdefault(kind, []).append(path)

    paths = chance.choice(list(by_kind.values()))
    return paths[-1] if chance.random() < 0.25 else chance.choice(paths)


def try_changes(original: Path, period: str, seed: int, work: Path) -> Counter[str]:
    """Makes each change in a new copy, and counts the outcomes."""
    write_key(work)
    before = first_page(original, period, work)
    chance = random.Random(seed)  # noqa: S311 - test data

    outcomes: Counter[str] = Counter()
    for number in range(CHANGES_PER_SEED):
        root = Path(shutil.copytree(original, work / "copy"))
        path = choose_path(root, chance)
        change = (delete, edit, swap, duplicate)[number % 4]
        change(path, root, chance)

        try:
            after = first_page(root, period, work)
        except FileProblems:  # a continuity file is invalid, so no pack is written
            outcomes["refused"] += 1
        else:
            new = set(after.irregularities) - set(before.irregularities)
            is_named = any(entry.partition(":")[0].lower() in after.text.lower() for entry in new)
            assert is_named or after.text == before.text, f"{change.__name__} {path}"
            outcomes["named" if is_named else "unchanged"] += 1
        shutil.rmtree(root)

    logging.getLogger(__name__).info("outcomes: %s", dict(outcomes))
    return outcomes


@pytest.mark.parametrize("seed", thorough.seeds(8, 60))
def test_one_change_of_a_week_is_harmless_or_named(week, seed, tmp_path):
    outcomes = try_changes(week, WEEK, seed, tmp_path)

    assert outcomes["named"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5 if thorough.THOROUGH else 1))
def test_one_change_of_a_year_is_harmless_or_named(year, seed, tmp_path):
    outcomes = try_changes(year, "2025", seed, tmp_path)

    assert outcomes["named"]

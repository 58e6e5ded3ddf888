"""Object stores: what is judged of a listing, whatever store it comes from."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.buckets import Care, Folder, Item
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age
from pytest_k8sha.systems.s3 import checks as object_store
from pytest_k8sha.systems.s3.checks import StoredBackups
from tests import closed

NOW = 1_000_000_000.0
PLAN = ObjectStorePlan(name="s", bucket="b", min_size=100)


def stock(
    ages: list[float], *, size: int = 1000, skew: float = 0.0, plan: ObjectStorePlan = PLAN
) -> StoredBackups:
    items = sorted(
        (Item(f"{age}", size, NOW - age) for age in ages), key=lambda item: item.modified
    )
    return StoredBackups(
        plan,
        items,
        Interval(NOW, NOW + 1),
        Interval(skew, skew + 1),
        Care(True, True, None, said={"locked": "?"}),
    )


def verdict(act: object, *stocks: StoredBackups) -> Verdict:
    judge = Judge()
    act(stocks, judge)  # type: ignore[operator]
    return judge.conclude()[0]


def test_the_age_of_the_newest() -> None:
    """Young passes, old fails; at the edge the bar decides nothing; none and one from the future fail."""
    assert verdict(object_store.check_backup_age, stock([10, DAY])) is Verdict.PASSED
    assert verdict(object_store.check_backup_age, stock([2 * DAY])) is Verdict.FAILED
    assert verdict(object_store.check_backup_age, stock([DAY - 0.5])) is Verdict.INCONCLUSIVE
    assert verdict(object_store.check_backup_age, stock([])) is Verdict.FAILED
    assert verdict(object_store.check_backup_age, stock([-60])) is Verdict.FAILED


def test_what_is_newer_than_now_is_not_young() -> None:
    """Neither by much nor by little, once the clocks' whole seconds are taken off; what may be as old as now passes."""
    now = Interval(NOW, NOW + 1)
    for ahead, wanted in (
        (3600, Verdict.FAILED),
        (1.5, Verdict.FAILED),
        (0.5, Verdict.PASSED),
        (-5, Verdict.PASSED),
    ):
        judge = Judge()
        check_age(judge, "x", Interval(NOW + ahead, NOW + ahead + 10), now, DAY)
        assert judge.conclude()[0] is wanted, ahead


def test_clocks_that_are_too_far_apart_leave_it_open() -> None:
    """By more than the objective, either way; less is measured and does not matter, since ages are by one clock."""
    assert verdict(object_store.check_backup_age, stock([10], skew=2 * DAY)) is Verdict.INCONCLUSIVE
    assert (
        verdict(object_store.check_backup_age, stock([10], skew=-2 * DAY)) is Verdict.INCONCLUSIVE
    )
    assert verdict(object_store.check_backup_age, stock([10], skew=3600)) is Verdict.PASSED


def test_a_store_that_cannot_be_read_passes_nothing() -> None:
    """No rights is neither good nor bad, beside one that is good as well."""
    closed = StoredBackups(PLAN, [], Interval(0, 0), Interval(0, 0), None, "AccessDenied")
    for act in (
        object_store.check_backup_age,
        object_store.check_size,
        object_store.check_retention,
        object_store.check_protection,
    ):
        assert verdict(act, closed) is Verdict.INCONCLUSIVE
        assert verdict(act, closed, stock([day * DAY for day in range(31)])) is Verdict.INCONCLUSIVE


def test_sizes() -> None:
    """Below the plan's size, and below half of what is usual."""
    assert verdict(object_store.check_size, stock([1, 2, 3])) is Verdict.PASSED
    assert verdict(object_store.check_size, stock([1], size=99)) is Verdict.FAILED
    shrunk = stock([DAY, 2 * DAY, 3 * DAY])
    shrunk.items.append(Item("new", 400, NOW - 1))
    assert verdict(object_store.check_size, shrunk) is Verdict.FAILED
    assert verdict(object_store.check_size, stock([])) is Verdict.FAILED


def test_broken_dumps_do_not_become_the_usual_size() -> None:
    """However many of them there are, while the store holds whole ones. Where one dump was too large there is no more
    to it."""
    for broken in (1, 6, 7, 20, 60):
        found = stock([day * DAY for day in range(broken, broken + 23)])
        found.items += [
            Item(f"stump-{day}", 400, NOW - day * DAY) for day in reversed(range(broken))
        ]
        assert verdict(object_store.check_size, found) is Verdict.FAILED, broken
    once = stock([day * DAY for day in range(30)])
    once.items[15] = Item("twice", 9000, once.items[15].modified)
    assert verdict(object_store.check_size, once) is Verdict.PASSED


def test_full_backups_that_are_kept_for_long_are_not_the_usual_size() -> None:
    """One a week for a year, and for a month a small one each day of what was added: those are usual. One of them that
    is a stump fails."""
    found = stock([day * DAY for day in range(30)])
    found.items += [
        Item(f"full-{week}", 100_000, NOW - (week * 7 + 0.5) * DAY) for week in range(52)
    ]
    found.items.sort(key=lambda item: item.modified)
    assert verdict(object_store.check_size, found) is Verdict.PASSED
    found.items.append(Item("stump", 400, NOW))
    assert verdict(object_store.check_size, found) is Verdict.FAILED


def test_reach_and_gaps() -> None:
    """A month without a gap passes; a week does not reach; a hole of days is told, also the one that lasts."""
    month = [day * DAY for day in range(32)]
    assert verdict(object_store.check_retention, stock(month)) is Verdict.PASSED
    assert verdict(object_store.check_retention, stock(month[:8])) is Verdict.FAILED
    assert verdict(object_store.check_retention, stock(month[:10] + month[14:])) is Verdict.FAILED
    assert verdict(object_store.check_retention, stock(month[3:])) is Verdict.FAILED
    assert (
        verdict(object_store.check_retention, stock([day + 40 * DAY for day in month]))
        is Verdict.FAILED
    )


def test_what_the_plan_wants_of_a_bucket() -> None:
    """What a store does not say is open when it is wanted, and no matter when it is not."""
    assert verdict(object_store.check_protection, stock([1])) is Verdict.PASSED
    locked = PLAN.model_copy(update={"locked": True})
    assert verdict(object_store.check_protection, stock([1], plan=locked)) is Verdict.INCONCLUSIVE
    # A lock that ends before the backup may go does not keep anybody from deleting it.
    for days, wanted in (
        (1, Verdict.FAILED),
        (29, Verdict.FAILED),
        (30, Verdict.PASSED),
        (365, Verdict.PASSED),
    ):
        held = stock([1], plan=locked)
        held.care = Care(True, True, True, days * DAY, {"locked": f"COMPLIANCE for {days} days"})
        assert verdict(object_store.check_protection, held) is wanted, days


def test_the_report_of_each_store() -> None:
    """One row a store: how many and how large, how old, how far back, what is usual, how they are kept; and why one
    could not be read."""
    judge = Judge()
    closed = StoredBackups(PLAN, [], Interval(0, 0), Interval(0, 0), None, "AccessDenied")
    grown = stock([day * DAY for day in range(1, 5)])
    grown.items.append(Item("new", 1500, NOW - 60))
    object_store.check_backup_age([grown, closed, stock([])], judge)
    (rows,) = judge.tables.values()
    assert list(rows[0].items()) == [
        ("store", "s"),
        ("backups", 5),
        ("bytes", 5500),
        ("newest", "new"),
        ("age", "60 s"),
        ("reaches back", "96.0 h"),
        ("of the usual size", "150%"),
        ("encrypted", "yes"),
        ("versioned", "yes"),
        ("locked", "not known"),
        ("problem", ""),
    ]
    assert (rows[1]["problem"], rows[1]["encrypted"]) == ("AccessDenied", "not known")
    assert (rows[2]["backups"], rows[2]["newest"]) == (0, "")
    assert rows[0].keys() == rows[1].keys() == rows[2].keys()


def test_only_backups_are_judged(tmp_path: Path) -> None:
    """A checksum beside each dump is no stump, and a log that goes on does not hide that the dumps stopped."""
    plan = ObjectStorePlan(name="s", folder=tmp_path, file="*.sql.gz", min_size=100)
    now = clock.epoch()
    for days in (3, 4, 5):
        for name, size, age in (
            (f"{days}.sql.gz", 1000, days * DAY),
            (f"{days}.sql.gz.sha256", 64, days * DAY - 60),
        ):
            (tmp_path / name).write_bytes(b"x" * size)
            os.utime(tmp_path / name, (now - age, now - age))
    (tmp_path / "backup.log").write_bytes(b"x")
    (found,) = object_store.look([plan])
    assert [item.key for item in found.items] == ["5.sql.gz", "4.sql.gz", "3.sql.gz"]
    assert verdict(object_store.check_size, found) is Verdict.PASSED
    assert verdict(object_store.check_backup_age, found) is Verdict.FAILED


def test_a_folder(tmp_path: Path) -> None:
    """Files by prefix, links left out, times as they stand."""
    for name in ("daily-1.tar", "weekly-1.tar"):
        (tmp_path / name).write_bytes(b"x" * 10)
        os.utime(tmp_path / name, (NOW, NOW))
    (tmp_path / "daily-link.tar").symlink_to(tmp_path / "weekly-1.tar")
    assert Folder(tmp_path, "daily-").items() == [Item("daily-1.tar", 10, NOW)]
    assert Folder(tmp_path).care().encrypted is None


def test_a_folder_of_which_a_part_cannot_be_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The newest backup may be in it, and be empty."""
    (tmp_path / "files").mkdir()
    (tmp_path / "db.tar").write_bytes(b"x" * 1000)
    closed.close(monkeypatch, "files")
    found = object_store.look([ObjectStorePlan(name="s", folder=tmp_path, min_size=100)])
    for look in (object_store.check_backup_age, object_store.check_size):
        assert verdict(look, *found) is Verdict.INCONCLUSIVE


def test_what_a_file_system_keeps_for_itself_is_no_part(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """At the root of a disk that was mounted for backups lies a folder that only root may read. Elsewhere it would be a
    user's."""
    (tmp_path / "db.tar").write_bytes(b"x")
    closed.close(monkeypatch, "lost+found")
    (tmp_path / "lost+found").mkdir()
    assert [item.key for item in Folder(tmp_path).items()] == ["db.tar"]
    (tmp_path / "shop" / "lost+found").mkdir(parents=True)
    with pytest.raises(Inconclusive):
        Folder(tmp_path).items()


@pytest.mark.parametrize(
    ("days", "size", "expected"),
    [
        (range(1, 32), 0, Verdict.FAILED),
        (range(32), 0, Verdict.FAILED),
        (range(5, 10), 20, Verdict.FAILED),
        (range(5, 6), 0, Verdict.PASSED),
        (range(1, 32), 90, Verdict.PASSED),
    ],
)
def test_nearly_empty_files_do_not_count_for_the_retention(
    days: range, size: int, expected: Verdict
) -> None:
    store = stock([])
    for day in reversed(range(32)):
        store.items.append(Item(str(day), size if day in days else 110, NOW - day * DAY))
    assert verdict(object_store.check_retention, store) is expected


@pytest.mark.parametrize(("pattern", "expected"), [("*", "a.tar"), ("*.part", "c.part")])
def test_a_temporary_file_is_a_backup_only_if_the_plan_says_so(
    tmp_path: Path, pattern: str, expected: str
) -> None:
    for name in ("a.tar", "b.tar.partial", "c.part"):
        (tmp_path / name).write_bytes(b"x")
    (store,) = object_store.look([ObjectStorePlan(name="s", folder=tmp_path, file=pattern)])
    assert [item.key for item in store.items] == [expected]

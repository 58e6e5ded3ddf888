"""Dumps against the tables that they were made of, while these change; and backup jobs by what their objects tell."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import nullcontext
from hashlib import md5
from types import SimpleNamespace
from typing import Any, cast

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from pytest_k8sha.checks.restore import backup_cronjobs
from pytest_k8sha.checks.restore.databases import dumps
from pytest_k8sha.checks.restore.databases.dump_stores import Dump, StoredFile
from pytest_k8sha.checks.restore.databases.dumps import Trial
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.systems.postgres.tables import Table
from tests import detection

PLAN = ApplicationPlan(namespace="shop", cronjob="backup", claim="dumps", database="shop")

STORED = Dump("1.dump", (StoredFile("1.dump", 2000, 1000),))

Row = tuple[str, int]
"""What is in a row, and the transaction that wrote it."""
WRITES = st.lists(
    st.tuples(st.sampled_from("iud"), st.integers(0, 9), st.sampled_from("ab")), max_size=12
)


def table(rows: Iterable[Row], width: int = 0) -> Table:
    """As the statement of `pytest_k8sha.systems.postgres.tables` makes it."""
    rows = list(rows)
    hashes = [md5(content.encode(), usedforsecurity=False).hexdigest() for content, _ in rows]
    sample = [
        f"{h[:16]}:{by}" for h, (_, by) in zip(hashes, rows, strict=True) if h.endswith("0" * width)
    ]
    digest = sum(int(h[:16], 16) for h in hashes)
    return Table(len(rows), str(digest), str(sum(by for _, by in rows)), tuple(sample), width)


def history(writes: Iterable[tuple[str, int, str]]) -> list[dict[int, Row]]:
    """Every state of a table of five rows, while it is written to: insert, update, delete."""
    states = [{number: (f"{number}a", number + 1) for number in range(5)}]
    for transaction, (what, number, content) in enumerate(writes, 100):
        state = dict(states[-1])
        if what == "d":
            state.pop(number, None)
        elif (what == "i") == (number not in state):
            state[number] = (f"{number}{content}", transaction)
        states.append(state)
    return states


def judged(before: Table, after: Table, there: Table | None) -> Verdict:
    judge = Judge()
    restored = {"public.other": table([]), **({"public.rows": there} if there else {})}
    dumps.report(judge, PLAN, Trial({"public.rows": before}, {"public.rows": after}, restored))
    return judge.conclude()[0]


@given(WRITES, st.integers(0, 12), st.integers(0, 1))
def test_a_dump_of_any_moment_never_fails(
    writes: list[tuple[str, int, str]], moment: int, width: int
) -> None:
    """Whatever is written meanwhile, and back again: what the dump holds was there at its moment."""
    states = history(writes)
    first, then, last = (
        table(s.values(), width) for s in (states[0], states[min(moment, len(writes))], states[-1])
    )
    assert judged(first, last, then) is not Verdict.FAILED


@given(WRITES, st.integers(0, 12), st.integers(0, 4))
def test_the_loss_of_an_unchanged_row_always_fails(
    writes: list[tuple[str, int, str]], moment: int, row: int
) -> None:
    """Also in a table that is written to all the time."""
    states = history(writes)
    then = states[min(moment, len(writes))]
    assume(all(state.get(row) == states[0][row] for state in states))
    lost = table(value for number, value in then.items() if number != row)
    assert judged(table(states[0].values()), table(states[-1].values()), lost) is Verdict.FAILED


def test_a_table_that_is_not_there_fails() -> None:
    """Unless the plan says that it is left out; and where nothing can be compared, nothing is passed."""
    rows, others = table([("a", 1)]), table([("b", 2)])
    assert judged(rows, rows, None) is Verdict.FAILED
    assert judged(rows, others, table([])) is Verdict.INCONCLUSIVE
    assert judged(rows, others, others) is Verdict.NOT_EVALUATED
    judge = Judge()
    plan = PLAN.model_copy(update={"excluded": ["public.rows"]})
    dumps.report(
        judge, plan, Trial({"public.rows": rows}, {"public.rows": rows}, {"public.other": rows})
    )
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED


NOW = "2026-12-17T12:00:00Z"


def job(kind: str, start: str, end: str = "") -> dict[str, Any]:
    conditions = [{"type": kind, "status": "True", "reason": "why"}] if kind else []
    status = {
        "startTime": start,
        "conditions": conditions,
        **({"completionTime": end} if end else {}),
    }
    return {"metadata": {"name": f"backup-{start[8:10]}"}, "status": status}


@pytest.mark.parametrize(
    ("status", "made", "found", "verdict", "code"),
    [
        ({}, "2026-12-17T11:00:00Z", [], Verdict.INCONCLUSIVE, ""),
        ({}, "2026-12-01T11:00:00Z", [], Verdict.FAILED, "never-succeeded"),
        (
            {"lastSuccessfulTime": "2026-12-17T02:16:00Z"},
            "2026-12-01T11:00:00Z",
            [],
            Verdict.PASSED,
            "",
        ),
        (  # its success is not in its status yet
            {"lastScheduleTime": "2026-12-17T02:15:00Z"},
            "2026-12-01T11:00:00Z",
            [job("Complete", "2026-12-17T02:15:01Z", "2026-12-17T02:16:00Z")],
            Verdict.PASSED,
            "",
        ),
        (  # it goes on, and the one before succeeded
            {
                "lastSuccessfulTime": "2026-12-16T14:16:00Z",
                "lastScheduleTime": "2026-12-17T11:59:00Z",
                "active": [{"name": "backup-17"}],
            },
            "2026-12-01T11:00:00Z",
            [job("", "2026-12-17T11:59:00Z")],
            Verdict.PASSED,
            "",
        ),
        (  # an older failure was made up for, a newer one was not
            {"lastSuccessfulTime": "2026-12-17T02:16:00Z"},
            "2026-12-01T11:00:00Z",
            [
                job("Failed", "2026-12-16T02:15:00Z"),
                job("Complete", "2026-12-17T02:15:00Z", "2026-12-17T02:16:00Z"),
            ],
            Verdict.PASSED,
            "",
        ),
        (
            {"lastSuccessfulTime": "2026-12-16T02:16:00Z"},
            "2026-12-01T11:00:00Z",
            [
                job("Failed", "2026-12-17T02:15:00Z"),
                job("Complete", "2026-12-16T02:15:00Z", "2026-12-16T02:16:00Z"),
            ],
            Verdict.FAILED,
            "last-job-failed",
        ),
        (  # a moment ago, by the clock of another machine
            {"lastSuccessfulTime": "2026-12-17T12:00:03Z"},
            "2026-12-01T11:00:00Z",
            [],
            Verdict.PASSED,
            "",
        ),
        (  # by a clock that was wrong, which nothing makes up for in all that time
            {"lastSuccessfulTime": "2027-12-17T02:16:00Z"},
            "2026-12-01T11:00:00Z",
            [],
            Verdict.FAILED,
            "timestamp-in-future",
        ),
    ],
)
def test_a_backup_job_is_judged_by_its_last_run(
    status: dict[str, Any], made: str, found: list[dict[str, Any]], verdict: Verdict, code: str
) -> None:
    """Neither a run that goes on nor one that is to come is a failure, and no success is no pass."""
    judge = Judge()
    cronjob = {"metadata": {"creationTimestamp": made}, "spec": {}, "status": status}
    backup_cronjobs.report(judge, PLAN, cronjob, found, backup_cronjobs.seconds_of(NOW))
    (finding,) = judge.findings
    assert (finding.subject, finding.verdict, finding.code) == (
        "CronJob shop/backup",
        verdict,
        code,
    )
    if code == "last-job-failed":
        assert all(value in finding.seen for value in ("backup-17", "why"))


def test_backups_are_known_by_their_names() -> None:
    """Also where the word is a part of another one."""
    for name in (
        "backup",
        "nightly-back-up",
        "mysqldump",
        "mongodump-orders",
        "pgbackup",
        "etcd-snapshots",
        "dumpall",
    ):
        assert backup_cronjobs.NAMED.search(name), name
    for name in ("report", "clean-up", "back-office", "send-invoices"):
        assert not backup_cronjobs.NAMED.search(name), name


def found_by_name(
    names: Iterable[str],
    rpo: float | None,
    monkeypatch: pytest.MonkeyPatch,
    *,
    real: bool = True,
    suspend: bool = False,
) -> Judge:
    """CronJobs that no plan names, each of which last succeeded 20 h ago."""
    status = {"lastSuccessfulTime": "2026-12-16T16:00:00Z"}
    meta = {"namespace": "shop", "uid": "1", "creationTimestamp": "2026-12-01T11:00:00Z"}
    spec = {"suspend": suspend}
    there = {
        name: {"metadata": {**meta, "name": name}, "spec": spec, "status": status} for name in names
    }
    listed = {"CronJob": list(there.values()), "Job": []}
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(
            list=lambda *_: listed[kind], find=lambda name, _: there[name]
        ),
        snapshot=SimpleNamespace(current=lambda _, kind: listed[kind]),
        capabilities=SimpleNamespace(known={"nodes:real": ""} if real else {}),
    )
    monkeypatch.setattr(backup_cronjobs, "server_time", lambda _: backup_cronjobs.seconds_of(NOW))
    judge = Judge()
    backup_cronjobs.succeeding(judge, cluster, [], rpo)
    return judge


def test_a_job_that_no_plan_names_is_held_to_the_promise(monkeypatch: pytest.MonkeyPatch) -> None:
    """A nightly dump does not keep 15 minutes, named by a plan or not; without a promise the default counts."""
    for rpo, verdict in (
        (None, Verdict.PASSED),
        (900.0, Verdict.FAILED),
        (86400.0, Verdict.PASSED),
    ):
        assert found_by_name(["mysqldump"], rpo, monkeypatch).conclude()[0] is verdict, rpo


def test_a_suspended_job_is_seen_where_no_pod_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    """The CronJob says so itself; whether an active one succeeds is not known on simulated nodes."""
    assert (
        found_by_name(["backup"], None, monkeypatch, real=False, suspend=True).conclude()[0]
        is Verdict.FAILED
    )
    assert (
        found_by_name(["backup"], None, monkeypatch, real=False).conclude()[0]
        is Verdict.NOT_EVALUATED
    )


def test_a_job_that_deletes_backups_makes_none(monkeypatch: pytest.MonkeyPatch) -> None:
    """However well it does so: alone it passes nothing, and beside others it does not count."""
    deleting = ["delete-old-backups", "backup-cleanup", "prune-snapshots", "purge-dumps"]
    judge = found_by_name(deleting, None, monkeypatch)
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED, judge.findings
    judge = found_by_name([*deleting, "backup"], None, monkeypatch)
    assert [f.subject for f in judge.findings if f.verdict is Verdict.PASSED] == [
        "CronJob shop/backup"
    ]


def test_only_a_job_that_writes_nowhere_else_is_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """One that also mirrors its claim to a bucket would mirror an empty one: without the plan's word its own claim is
    looked at, and nothing more."""
    nobody: Any = None
    tried: list[ApplicationPlan] = []

    def attempt(_: Any, plan: ApplicationPlan, _named: Any) -> Trial:
        tried.append(plan)
        return Trial({}, {}, missing="nothing was run")

    monkeypatch.setattr(dumps, "attempt", attempt)
    monkeypatch.setattr(dumps, "_newest_stored_dump", lambda *_: (STORED, 1000))
    judge, sure = Judge(), PLAN.model_copy(update={"claim_only": True, "system": "orders"})
    dumps.restore(judge, nobody, [PLAN, sure])
    assert tried == [sure]
    assert [f.verdict for f in judge.findings] == [*[Verdict.NOT_EVALUATED] * 3, Verdict.FAILED]
    with pytest.raises(NotEvaluated):
        dumps.restore(Judge(), nobody, [sure.model_copy(update={"claim": ""})])


@pytest.mark.parametrize(
    ("listed", "code"),
    [
        ("90060", "dump-missing"),
        ("90060\n1000 9000 ./old.sql\n90000 20 ./new.sql.gz", "dump-empty"),
        ("90060\n89700 9000 ./at-0455.sql\n90000 20 ./at-0500.sql", "dump-empty"),
        ("90060\n1000 7 ./a\n90000 9000 ./my dump\n90001 32 ./my dump.sha256", ""),
        ("90060\n90000 9000 ./exports/orders.json", ""),
    ],
)
def test_a_dump_of_any_database_must_not_be_empty(listed, code, monkeypatch) -> None:
    """By the largest file that the last run left: an earlier one does not hide that the new one holds nothing, nor what
    is written beside it. What is not empty is not passed either."""
    template = {"spec": {"containers": [{"name": "dump", "image": "dump:1"}]}}
    spec = {"jobTemplate": {"spec": {"template": template}}}
    cronjob = {"apiVersion": "batch/v1", "kind": "CronJob", "spec": spec}
    cronjob["status"] = {"lastSuccessfulTime": NOW}
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(get=lambda *_: cronjob))
    pod = SimpleNamespace(run=lambda *_, **__: SimpleNamespace(code=0, stdout=listed, stderr=""))
    monkeypatch.setattr(dumps.helper_pod, "running", lambda *_: nullcontext(pod))
    judge = Judge()

    dumps.restore(judge, cluster, [PLAN])

    assert [finding.code for finding in judge.findings if finding.code] == ([code] if code else [])
    assert judge.conclude()[0] is (Verdict.FAILED if code else Verdict.NOT_EVALUATED)


@pytest.mark.parametrize(
    ("now", "verdict"),
    [
        (1000 + 25 * 3600, Verdict.NOT_EVALUATED),
        (1000 + 27 * 3600, Verdict.FAILED),
        (9, Verdict.FAILED),
    ],
)
def test_an_old_dump_fails(now: int, verdict: Verdict) -> None:
    """However many bytes it has: the job may write elsewhere since. One from the future hides how old it is."""
    judge = Judge()
    dumps.check_newest_dump(judge, PLAN, STORED, now)
    assert judge.conclude()[0] is verdict


def test_a_new_dump_that_restores_does_not_stand_for_those_that_are_gone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The job is run with a claim of its own; the application's was emptied yesterday."""
    rows, nobody = {"public.rows": table([("a", 1)])}, cast(Any, None)
    monkeypatch.setattr(dumps, "attempt", lambda *_: Trial(rows, rows, rows))
    monkeypatch.setattr(dumps, "_newest_stored_dump", lambda *_: (None, 1000))
    judge = Judge()
    dumps.restore(judge, nobody, [PLAN.model_copy(update={"claim_only": True, "system": "orders"})])
    assert detection.failures(judge) == [("shop/backup", "dump-missing")]
    assert judge.count()[Verdict.PASSED] == 1


def test_a_job_is_run_with_another_claim() -> None:
    """What it wrote to before is left alone; a job that does not write there is not run."""
    volumes = [
        {"name": "dumps", "persistentVolumeClaim": {"claimName": "dumps"}},
        {"name": "tmp", "emptyDir": {}},
    ]
    template = {"spec": {"template": {"spec": {"volumes": volumes}}}}
    cronjob = {"spec": {"jobTemplate": template}}
    made = dumps.manifest(cronjob, PLAN, "mine", {"whose": "ours"})
    assert made["spec"]["template"]["spec"]["volumes"][0]["persistentVolumeClaim"] == {
        "claimName": "mine"
    }
    assert made["spec"]["template"]["metadata"]["labels"] == {"whose": "ours"}
    assert volumes[0]["persistentVolumeClaim"] == {"claimName": "dumps"}
    with pytest.raises(Inconclusive, match="does not write to the claim other; its claims: dumps"):
        dumps.manifest(cronjob, PLAN.model_copy(update={"claim": "other"}), "mine", {})


@pytest.mark.parametrize(
    ("name", "policy", "end", "code", "values"),
    [
        ("backup", "Forbid", "", "never-succeeded", ["backup-02", "15 days"]),
        ("backup", "Allow", "", "never-succeeded", []),
        ("backup-restore-test", "Forbid", "", "restore-test:blocked", ["backup-02", "15 days"]),
        ("backup-restore-test", "Forbid", "Failed", "restore-test:failed", ["backup-02"]),
        ("backup-restore-test", "Forbid", "Complete", "", []),
    ],
)
def test_the_job_that_stops_a_backup_or_a_restore_test_is_named(name, policy, end, code, values):
    cronjob = {
        "metadata": {"creationTimestamp": "2026-12-01T12:00:00Z"},
        "spec": {"concurrencyPolicy": policy},
        "status": {"active": [] if end else [{"name": "backup-02"}]},
    }
    plan = ApplicationPlan(namespace="shop", cronjob=name)
    jobs = [job(end, "2026-12-02T12:00:00Z")]
    judge = Judge()

    backup_cronjobs.report(judge, plan, cronjob, jobs, backup_cronjobs.seconds_of(NOW))

    (finding,) = judge.findings
    assert (finding.code if finding.is_failed else "") == code
    assert [value for value in ("backup-02", "15 days") if value in finding.seen] == values

    # Only a later Job removes the failure, and the next scheduled one may be a month away.
    assert (f"--from cronjob/{name}" in finding.remedy) == (code == "restore-test:failed")

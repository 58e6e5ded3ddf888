"""``k8sha accept``: writes exceptions for problems and findings of a record."""

from __future__ import annotations

from dataclasses import asdict
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options, recorded_run
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.reports.findings import Offender
    from pytest_k8sha.reports.model import ReportModel

LISTED = 200


@click.command("accept")
@click.argument("findings", nargs=-1, metavar="[PROBLEM|FINDING]…")
@click.option("--until", metavar="DATE", help="The last day on which they are accepted, such as 2027-02-01.")
@click.option("--reason", help="Why they are accepted.")
@click.option("--owner", help="Who is responsible for them (default: the user of this machine).")
@click.option(
    "--record",
    type=click.Path(path_type=Path),
    default=recorded_run.DEFAULT,
    show_default=True,
    help="The record with the findings, or its folder.",
)
@options.exceptions
@options.teams
@options.as_json
@options.debug
def accept(
    findings: tuple[str, ...],
    *,
    until: str | None,
    reason: str | None,
    owner: str | None,
    record: Path,
    exceptions: Path | None,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    as_json: bool,
) -> None:
    """Accept problems or findings until a date, so that `k8sha run` shows them as accepted.

    PROBLEM is an id or a cause that `k8sha findings` lists: each of its findings gets an exception. FINDING is the id
    of a finding, or of a check that has one finding. Without an argument, the findings that are not accepted are listed
    with their ids, and so are inconclusive subjects, which you can accept in the same way. An exception covers the same
    check, cluster, subject and cause code, and nothing else.
    """
    from pytest_k8sha.cli import damaged_records
    from pytest_k8sha.core.safety.hash_chain import files
    from pytest_k8sha.reports import load, teams
    from pytest_k8sha.reports.exceptions import apply, rule_for
    from pytest_k8sha.reports.exceptions_file import add
    from pytest_k8sha.reports.findings import all_inconclusive_subjects, offenders

    model = teams.select(load(files(record)), team, namespace)
    damaged_records.warn(model.digests)
    existing = options.read_exceptions(exceptions) if exceptions is None or exceptions.exists() else None
    if existing:
        apply(model, existing[1])
    if not findings:
        _list([o for o in (*offenders(model), *all_inconclusive_subjects(model)) if not o.accepted], as_json=as_json)
        return
    last_day, justification = _date(until), _required("--reason", reason)
    chosen = {offender.id: offender for finding in findings for offender in _find(finding, model)}
    path = exceptions or options.EXCEPTIONS
    name = owner or _user()
    rules = [rule_for(o, model, until=last_day, reason=justification, owner=name) for o in chosen.values()]
    add(path, rules)
    if as_json:
        console.dump({"path": str(path), "accepted": [rule.model_dump(mode="json") for rule in rules]})
        return
    for offender in chosen.values():
        console.say(f"accepted until {last_day}: {_text(offender)}")
    console.say(f"written to {path}")


def _find(finding: str, model: ReportModel) -> list[Offender]:
    """Returns the finding with this id, the only finding of this check, or the findings of this problem or cause.
    Raises `UsageError`."""
    from pytest_k8sha.reports.findings import all_inconclusive_subjects, identify, offenders

    matching = {
        o.id: o
        for o in offenders(model)
        if finding in {o.id, o.check, identify(o.check, o.cluster, o.name, o.cause)}  # its id without a cause code
    }
    matching = matching or {o.id: o for o in all_inconclusive_subjects(model) if finding in {o.id, o.check}}
    if len(matching) > 1:
        ids = " ".join(list(matching)[:LISTED])
        raise UsageError(f"the check has {len(matching)} findings", value=finding, remedy=f"name them by id: {ids}")
    selected = list(matching.values()) or _of_problems(finding, model)
    if not all(offender.subject for offender in selected):
        raise UsageError(
            "this failure has no subject, and the rest of the test did not run",
            value=finding,
            remedy="mark the test with pytest.mark.xfail",
        )
    return selected


def _of_problems(reference: str, model: ReportModel) -> list[Offender]:
    """Returns the findings of a problem or cause. Existing exceptions are renewed only if there are no other findings,
    so that they keep their reasons."""
    from pytest_k8sha.reports.problem_lookup import unknown
    from pytest_k8sha.reports.problems import problems

    everything = problems(model)
    findings = [o for problem in everything if reference in {problem.id, problem.cause} for o in problem.findings]
    if not findings:
        raise unknown(reference, everything, kind="the record has no such finding or problem")
    return [offender for offender in findings if not offender.accepted] or findings


def _list(findings: list[Offender], *, as_json: bool) -> None:
    from pytest_k8sha.reports.model import severity_rank

    unique = {offender.id: offender for offender in findings}.values()
    findings = sorted(unique, key=lambda o: (-severity_rank(o.severity), o.check, o.cluster))
    if as_json:
        console.dump([asdict(offender) for offender in findings])
        return
    for offender in findings:
        console.say(f"{offender.id}  {offender.severity or 'unrated':<8}  {_text(offender)}")
    if not findings:
        console.say("the record has no unaccepted findings")


def _text(offender: Offender) -> str:
    from pytest_k8sha.reports.findings import INCONCLUSIVE

    check = f"{offender.check} is inconclusive" if offender.code == INCONCLUSIVE else offender.check
    text = f"{check} on {offender.cluster or 'no cluster'}: {offender.subject}: {offender.seen}"
    return " ".join(text.split())[:300]


def _date(text: str | None) -> date:
    """Parses ``--until``. Raises `UsageError` for an invalid date or one in the past."""
    from pytest_k8sha.core import clock

    try:
        day = date.fromisoformat(_required("--until", text))
    except ValueError as error:
        raise UsageError("--until takes a date", value=text, allowed=["2027-02-01"]) from error
    today = clock.wall().date()
    if day < today:
        raise UsageError("--until is in the past", value=text, remedy=f"name {today} or a later day")
    return day


def _required(option: str, value: str | None) -> str:
    if not value or not value.strip():
        raise UsageError(f"an exception needs {option}", remedy="k8sha accept FINDING --until DATE --reason TEXT")
    return value.strip()


def _user() -> str:
    import getpass

    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return _required("--owner", None)

"""``k8sha accept``: writes exceptions for problems and findings of a record, or of manifests."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.results.labels import listed
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions.accept_all import Unacceptable
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel

_EPILOG = """
An exception for a cause covers its symptoms and each of its degrees, such as every Pod Security level. It
covers permissions, open ports, further causes and findings of your own checks only if its list `findings` has
them; accept the cause again to replace that list. With --team, each object gets an exception, because teams
can share a namespace. So does each part of a problem.

With --all, an exception for suggestions gets `only_suggestions: true`, and stops covering a suggestion that
becomes a problem. One for something that is broken lists its `findings`, and covers no other finding of their checks.

An exception for a finding has `check`, `subject` (* stands for any text), and the cause `code` or else the
text in `cause`. `uid` ties it to the cluster whose kube-system has that uid. It also covers what remains when
the finding narrows. For open connections, `targets` has the workloads and ports, and the tenants that had no
access, as `except from tenant NAME`. For an Ingress or a route, it has the broken hosts and paths.

An exception that matches nothing is listed as unused, unless its check did not run.
"""


@click.command("accept", cls=options.Command, epilog=_EPILOG)
@click.argument("findings", nargs=-1, metavar="[PROBLEM|FINDING]…")
@click.option(
    "--all",
    "everything",
    is_flag=True,
    help="Accept all open problems, suggestions and inconclusive subjects, but no later object, cause or outage.",
)
@click.option(
    "--until", metavar="DATE", help="The last day on which they are accepted, as YYYY-MM-DD."
)
@click.option("--reason", help="Why they are accepted.")
@click.option("--owner", help="Who is responsible for them (default: the user of this machine).")
@click.option(
    "--record",
    type=options.PATH,
    default=inputs.OUT,
    show_default=True,
    help="The record with the findings, or its folder.",
)
@options.repeatable(
    "--lint",
    "manifests",
    type=click.Path(path_type=Path, exists=True, allow_dash=True),
    help="Take the findings from `k8sha lint PATH` instead of a record.",
)
@click.option(
    "--all-namespaces", is_flag=True, help="Accept a cause in all namespaces, with one exception."
)
@options.exceptions
@options.teams
@options.as_json
def accept(
    findings: tuple[str, ...],
    *,
    everything: bool,
    until: str | None,
    reason: str | None,
    owner: str | None,
    record: Path,
    manifests: tuple[Path, ...],
    all_namespaces: bool,
    exceptions: Path | None,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    as_json: bool,
) -> None:
    """Accept problems or findings until a date, so that `k8sha run` and `k8sha lint` show them as accepted.

    PROBLEM is a cause or an id that `k8sha findings` lists. A cause gets one exception for each namespace, which also
    covers objects that are created there later. An id gets one for its object. Neither covers a further permission,
    port or missing object. FINDING is the id of a finding, or of a check that has one finding. Without an argument, the
    findings that are not accepted are listed with their ids, and so are inconclusive subjects, which you can accept in
    the same way.

    For a problem of `k8sha chart`, each exception names one object, its field, and the versions of the chart.

    With --all, each exception lists the objects that have its cause today. The output names what cannot be accepted.
    """
    from pytest_k8sha.core.safety.hash_chain import files
    from pytest_k8sha.lint.results.problems import for_manifests
    from pytest_k8sha.results import load
    from pytest_k8sha.results.exceptions import accept_named, apply
    from pytest_k8sha.results.exceptions.exceptions_file import add
    from pytest_k8sha.results.findings import all_inconclusive_subjects, offenders
    from pytest_k8sha.results.ownership import teams

    if ((all_namespaces or manifests) and team) or (all_namespaces and namespace):
        raise UsageError(
            "--lint excludes --team, and --all-namespaces excludes --team and --namespace"
        )

    if everything and (findings or all_namespaces):
        raise UsageError(
            "--all excludes ids, causes and --all-namespaces",
            remedy="narrow it with --namespace or --team instead",
        )

    if manifests:
        model = _linted(manifests, namespace)
    else:
        model = teams.select(load(files(record)), team, namespace)
    recorded_run.warn_of_damage(model.digests)

    # The file of --exceptions is created below if it does not exist.
    is_new_file = exceptions is not None and not exceptions.exists()
    existing = None if is_new_file else inputs.read_exceptions(exceptions)
    if existing:
        _, existing_rules = existing
        apply(model, for_manifests(existing_rules) if manifests else existing_rules)

    if not findings and not everything:
        candidates = [*offenders(model), *all_inconclusive_subjects(model)]
        _list([finding for finding in candidates if not finding.accepted], as_json=as_json)
        return

    terms: dict[str, Any] = {
        "until": _date(until),
        "reason": _required("--reason", reason),
        "owner": owner or _user(),
    }
    path = exceptions or inputs.EXCEPTIONS
    if everything:
        _accept_all(model, path, terms, is_lint=bool(manifests), as_json=as_json)
        return

    rules = accept_named.rules(findings, model, terms, all_namespaces=all_namespaces)
    add(path, rules)
    if as_json:
        console.dump(
            {"path": str(path), "accepted": [rule.model_dump(mode="json") for rule in rules]}
        )
        return

    for rule in rules:
        covers_later = rule.namespace and not rule.lists_details
        later = ", also for objects that are created later" if covers_later else ""
        console.say(one_line(f"accepted until {rule.until}: {rule.label}{later}"))

    console.say(f"written to {path}")


def _accept_all(
    model: ReportModel, path: Path, terms: dict[str, Any], *, is_lint: bool, as_json: bool
) -> None:
    """Writes the exceptions for all that is open, and prints what they accept and what still fails."""
    from pytest_k8sha.lint.results.problems import for_manifests
    from pytest_k8sha.results.exceptions import accept_all, apply, read
    from pytest_k8sha.results.exceptions.exceptions_file import add

    counts = accept_all.open_counts(model)
    rules = accept_all.rules(model, **terms)
    if rules:
        add(path, rules)
        # What is left follows from the file as the next run will read it.
        written = read(path)
        apply(model, for_manifests(written) if is_lint else written)

    left = list(accept_all.unacceptable(model))
    if is_lint:  # manifests are not a run
        left = [item for item in left if item.check]

    if as_json:
        accepted = [rule.model_dump(mode="json") for rule in rules]
        not_accepted = [asdict(item) for item in left]
        console.dump({"path": str(path), "accepted": accepted, "not_accepted": not_accepted})
        return

    if rules:
        console.say(f"accepted until {terms['until']}: {counts}")
        console.say(f"{plural(len(rules), 'exception')} written to {path}")
    else:
        console.say("the record has no unaccepted findings")

    clusters = sorted({rule.cluster for rule in rules} - {""})
    if clusters:
        console.say(
            one_line(
                f"They apply to runs in which the cluster has the same name: {listed(clusters)}."
            )
        )

    for line in _unacceptable_lines(left):
        console.say(one_line(line))


def _unacceptable_lines(left: Sequence[Unacceptable]) -> Iterator[str]:
    """Yields a line for each reason why something cannot be accepted, with its checks."""
    from pytest_k8sha.core.grouping import grouped
    from pytest_k8sha.results.terminal.screen import cut

    by_reason = grouped(((item.cluster, item.reason, item.remedy), item.check) for item in left)
    for (cluster, reason, remedy), checks in by_reason.items():
        what = ", ".join(dict.fromkeys(checks)) or "the run"
        where = f" on {cluster}" if cluster else ""
        yield f"cannot accept {what}{where}: {cut(reason, 3)}. Remedy: {remedy}."


def _linted(paths: Sequence[Path], namespaces: Sequence[str]) -> ReportModel:
    """Lints manifests, and returns their findings as a report.

    A single namespace is also that of the objects without one, as for ``k8sha lint``.
    """
    from pytest_k8sha.cli.checks.lint import run_linter
    from pytest_k8sha.lint.results.problems import report_of
    from pytest_k8sha.results.ownership.selection import Selection

    model, _ = report_of(run_linter(paths, namespaces[0] if len(namespaces) == 1 else "").findings)
    return replace(model, selection=Selection.of((), namespaces))


def _list(findings: list[Offender], *, as_json: bool) -> None:
    """Prints the findings with their ids, the most severe first."""
    from pytest_k8sha.results.findings import index
    from pytest_k8sha.results.model import severity_rank

    findings = sorted(
        index(findings).values(), key=lambda o: (-severity_rank(o.severity), o.check, o.cluster)
    )
    if as_json:
        console.dump([asdict(offender) for offender in findings])
        return

    for offender in findings:
        console.say(f"{offender.id}  {offender.severity or 'unrated':<8}  {_text(offender)}")

    if not findings:
        console.say("the record has no unaccepted findings")


def _text(offender: Offender) -> str:
    from pytest_k8sha.results.findings import INCONCLUSIVE

    check = f"{offender.check} is inconclusive" if offender.code == INCONCLUSIVE else offender.check
    text = f"{check} on {offender.cluster or 'no cluster'}: {offender.subject}: {offender.seen}"
    return " ".join(text.split())[:300]


def _date(text: str | None) -> date:
    """Parses ``--until``. Raises `UsageError` for an invalid date or one in the past."""
    from pytest_k8sha.core import clock

    today = clock.wall().date()
    try:
        day = date.fromisoformat(_required("--until", text))
    except ValueError as error:
        remedy = f"name {today} or a later day, as YYYY-MM-DD"
        raise UsageError("--until takes a date", value=text, remedy=remedy) from error

    if day < today:
        raise UsageError(
            "--until is in the past", value=text, remedy=f"name {today} or a later day"
        )
    return day


def _required(option: str, value: str | None) -> str:
    if not value or not value.strip():
        raise UsageError(f"an exception needs {option}", remedy="add --until DATE --reason TEXT")
    return value.strip()


def _user() -> str:
    """Returns the name of the current user, who is the default owner of an exception."""
    import getpass

    try:
        return getpass.getuser()
    except (KeyError, OSError) as error:
        problem = "an exception needs an owner, and the current user has no name"
        raise UsageError(problem, remedy="add --owner NAME") from error

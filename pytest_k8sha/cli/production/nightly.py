"""``k8sha nightly``: a read-only run of each cluster, compared with earlier nights.

Each shard checks its clusters and stores their records. The reporting process waits for all shards, writes the reports,
notifies the receivers and publishes the metrics. Without ``--shard``, one process does both. An error while reporting
does not end it: the error is collected, the receivers are told, and the exit code is 3.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.checks import run
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError, write_errors
from pytest_k8sha.core.limits import LimitExceeded
from pytest_k8sha.core.runtime import file_locks
from pytest_k8sha.core.runtime.pytest_command import k8sha_options
from pytest_k8sha.nightly.observer import observer_of
from pytest_k8sha.runs import inputs
from pytest_k8sha.runs.outcome import OTHER_ROWS
from pytest_k8sha.runs.request import RunRequest
from pytest_k8sha.runs.selection import select

if TYPE_CHECKING:
    from pytest_k8sha.core.notifications.receivers import Receiver
    from pytest_k8sha.nightly.failures import Failures
    from pytest_k8sha.nightly.night import Night
    from pytest_k8sha.nightly.outcome import NightOutcome
    from pytest_k8sha.nightly.team_receivers import TeamReceivers

SECONDS = options.Seconds()
COUNT = click.IntRange(min=1)
_INDEX_ROWS = 1
"""The rows of the screen that the head of the index takes."""


@click.command("nightly", cls=run.WithRest, context_settings={"show_default": True})
@click.argument("selection", nargs=-1, metavar="[SUITE|CHECK|PATH]… [-- PYTEST ARGUMENTS]")
@options.clusters
@options.skip()
@click.option(
    "--whatif",
    is_flag=True,
    help="Also rehearse losses and an upgrade on a copy, as `k8sha check` does.",
)
@options.check_registry
@options.api_only
@click.option(
    "--records",
    default="k8sha-records",
    metavar="FOLDER|s3://BUCKET/PREFIX",
    help="Where runs are stored.",
)
@click.option(
    "--keep",
    type=COUNT,
    metavar="N",
    help="Delete all nights but the last N (default: keep every night).",
)
@click.option(
    "--out",
    type=options.FOLDER,
    default=Path("k8sha-nightly"),
    help="The folder for this night's records, index.html, findings.sarif, junit.xml and k8sha.prom.",
)
@options.exceptions
@click.option(
    "--fail-on",
    type=click.Choice(options.FAIL_ON),
    default="new",
    help="What causes exit code 1. With problems, a new suggestion also sends no notification.",
)
@options.repeatable("--notify", metavar="RECEIVER", help="A receiver (default: K8SHA_NOTIFY).")
@click.option(
    "--link", metavar="URL", help="The link in a notification; {night} stands for the night's name."
)
@options.teams
@options.team_label
@click.option(
    "--team-pages",
    is_flag=True,
    help="Also store a report for each team, as teams/TEAM/index.html.",
)
@options.repeatable(
    "--notify-team",
    metavar="TEAM=RECEIVER",
    help="A receiver that gets only the new problems of this team.",
)
@click.option(
    "--team-link", metavar="URL", help="The link in a team's notification, with {night} and {team}."
)
@click.option("--push", metavar="URL", help="A Prometheus Pushgateway for the metrics.")
@click.option("--listen", metavar="[HOST]:PORT", help="Serve /metrics there after the run.")
@click.option(
    "--linger", type=SECONDS, default=120, metavar="SECONDS", help="How long /metrics is served."
)
@click.option(
    "--parallel", type=COUNT, default=4, metavar="N", help="How many clusters to check in parallel."
)
@click.option(
    "--timeout", type=SECONDS, default=1800, metavar="SECONDS", help="The timeout for each cluster."
)
@click.option(
    "--night",
    metavar="NAME",
    help="A new name for the night, the same in each shard (default: from the time).",
)
@click.option(
    "--shard",
    metavar="I/N",
    help="Shard 0 to N-1 checks every Nth cluster; N/N waits for them and reports.",
)
@click.option(
    "--silence",
    type=SECONDS,
    default=600,
    metavar="SECONDS",
    help="When a shard without a heartbeat counts as dead.",
)
@click.option(
    "--details", is_flag=True, help="Print every new problem in full, instead of one screen."
)
def nightly(
    selection: tuple[str, ...],
    *,
    cluster: tuple[str, ...],
    fleet: Path | None,
    skip: tuple[str, ...],
    whatif: bool,
    check_registry: tuple[str, ...],
    records: str,
    keep: int | None,
    out: Path,
    exceptions: Path | None,
    fail_on: str,
    notify: tuple[str, ...],
    link: str | None,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    team_label: tuple[str, ...],
    team_pages: bool,
    notify_team: tuple[str, ...],
    team_link: str | None,
    push: str | None,
    listen: str | None,
    linger: float,
    parallel: int,
    timeout: float,
    night: str | None,
    shard: str | None,
    silence: float,
    details: bool = False,
) -> None:
    """Check clusters read-only, store the records, and notify about new findings.

    Each cluster is checked in a separate process at the impact observe; use `k8sha run` for checks that need more.

    The store's index, a hash chain in its folder index/, lists the night when it starts and when it ends, and each
    night that --keep deletes. Retention never deletes the index. Notifications carry its head. If it cannot be
    written, the clusters are still checked, and the exit code is 3. An evidence pack reports a night that left out
    checks as an irregularity, so give trial runs their own --records.

    \b
    Exit code: 0 nothing new, 1 a new finding, or a check or cluster without a result (see --fail-on), 2 usage, 3 the
    records, the index, the reports, a notification or the metrics could not be delivered.
    """
    from pytest_k8sha.core.catalogue.system_checks import built_in_ids
    from pytest_k8sha.core.notifications.delivery import index_line
    from pytest_k8sha.core.notifications.receivers import resolve
    from pytest_k8sha.core.notifications.safe_text import SafeText
    from pytest_k8sha.nightly import metrics, retention, team_receivers
    from pytest_k8sha.nightly import stored_history as history
    from pytest_k8sha.nightly.failures import Failures
    from pytest_k8sha.nightly.night_index import NightIndex
    from pytest_k8sha.nightly.outcome import NightOutcome
    from pytest_k8sha.results.ownership.selection import Selection

    receivers = resolve(notify)
    typed_names = [*selection, *skip, *cluster, *team, *namespace, night, fleet, exceptions]
    safe = SafeText(map(str, typed_names), folders=[records, str(out), str(out.absolute())])
    failures = Failures(receivers, console.note, safe)
    with ExitStack() as stack:
        stack.enter_context(failures.notified())
        # Shards 0 to N-1 check clusters, and shard N reports. Without --shard, this process does both.
        index, shards = _shard(shard, night)
        checking = index < shards
        reporting = not shard or index == shards
        if not reporting:
            failures.receivers = ()  # the last shard reports it

        of_teams = team_receivers.read(notify_team)
        _check_addresses(push, listen)

        checks = select(selection, skip=options.split(skip))
        trials = _trials(records, stack) if checking else None
        # --team and --namespace only narrow the reports, so that the store has whole records.
        request = RunRequest(
            cluster=cluster,
            fleet=fleet,
            team_label=team_label,
            check_registry=check_registry,
            whatif=whatif,
            rehearse_patches=whatif,
            plugin_options=k8sha_options(trials=trials),
            pytest_args=run.pytest_arguments(),
        )
        names, observer = observer_of(request, checks, timeout)
        accepted = inputs.read_exceptions(exceptions)
        tonight = _night(records, night, names, shards)
        if reporting:
            with failures.collected():
                stack.enter_context(_prepared(out))

        store_index = failures.index = NightIndex(tonight)
        # Also before the night, which then has room on a full volume.
        if reporting and keep:
            with failures.collected():
                retention.delete_old_nights(tonight, store_index, keep, failures.show)

        if checking:
            tonight.claim(index)
        tonight = store_index.start(shard or "", selection, options.split(skip))
        if store_index.warning:
            console.note(store_index.warning)

        if checking:
            with console.working("checking the clusters") as progress:
                own_clusters = ", ".join(tonight.clusters_of(index)) or "no cluster"
                progress(f"night {tonight.name}: checking {own_clusters}")
                tonight.observe(index, observer, parallel=parallel, progress=progress)
        if not reporting:
            failures.add(*store_index.errors)
            return

        # The first shard has the most clusters.
        longest_wait = silence + timeout * len(tonight.clusters_of(0))
        dead = tonight.await_shards(silence=silence, timeout=longest_wait)
        folder, paths = _copy_records(tonight, dead, out, failures, stack)
        outcome = NightOutcome.of(tonight, paths, accepted, Selection.of(team, namespace))
        outcome.level = fail_on
        outcome.errors = failures.errors
        recorded_run.warn_of_damage(outcome.model.digests)
        _write_reports(outcome, folder, failures, is_out=folder == out, team_pages=team_pages)

        store_index.end(outcome, built_in_ids())
        outcome.index_head = store_index.head
        failures.add(*store_index.errors)

        with failures.collected():
            arguments = recorded_run.arguments([out], exceptions, team, namespace)
            _show(outcome, out, arguments, details=details)

        link = (link or "").replace("{night}", tonight.name)
        team_link = (team_link or "").replace("{night}", tonight.name)
        only_teams = bool(of_teams) and not receivers
        early_errors = bool(failures.errors)
        delivered = only_teams or _notify(outcome, receivers, link)
        unnotified = _notify_teams(outcome, of_teams, team_link)
        with failures.collected():
            outcome.commit(delivered=delivered, unnotified=unnotified)
            if keep:
                retention.delete_old_nights(tonight, store_index, keep, failures.show)
        failures.add(*store_index.errors)

        delivered = delivered and not unnotified
        with failures.collected():
            metrics.publish(outcome, out / "k8sha.prom", push, delivered=delivered)

        if unnotified:
            teams = ", ".join(unnotified)
            failures.errors.append(
                f"these teams were not notified: {teams}; the log has the reason"
            )
        # The notification above has the errors that came before it.
        if failures.errors and not early_errors:
            failures.notify()

        # A night without news sends no notification, so the log has the head too.
        if store_index.head:
            console.note(index_line(store_index.head))

        console.note(history.write_page(tonight.store, accepted))
        if listen:
            with metrics.serving(listen, metrics.exposition(outcome, delivered=delivered)) as port:
                stack.close()  # SIGTERM is no failure from here on
                console.note(f"serving /metrics on port {port} for {linger:g} s")
                clock.pause(linger)

    if failures.errors or not delivered:
        sys.exit(EnvironmentFailure.exit_code)
    sys.exit(1 if outcome.fails(fail_on) else 0)


def _check_addresses(push: str | None, listen: str | None) -> None:
    from pytest_k8sha.core.network import http_request

    if push:
        http_request.checked(push)
    if listen:
        match = re.fullmatch(r"[^:]*:(\d+)", listen)
        if not match or int(match[1]) > 65535:
            raise UsageError("--listen takes [HOST]:PORT", value=listen, remedy="e.g. :9464")


def _trials(records: str, stack: ExitStack) -> Path | None:
    """Returns a folder with the trials of the store, which exists until ``stack`` closes. None if there are none."""
    from pytest_k8sha.nightly.stored_history import fetch_trials
    from pytest_k8sha.nightly.stores import open_store

    try:
        trials = fetch_trials(open_store(records), stack.enter_context(temporary.folder()))
    except (EnvironmentFailure, LimitExceeded, OSError) as error:
        console.note(f"warning: the real restores in the store's trials/ are not shown: {error}")
        return None
    return trials.absolute() if trials else None


def _shard(text: str | None, night: str | None) -> tuple[int, int]:
    """Parses ``--shard`` into the index of this shard and the number of shards that check clusters."""
    if text is None:
        return 0, 1

    match = re.fullmatch(r"(\d+)/([1-9]\d*)", text)
    if not match or int(match[1]) > int(match[2]):
        raise UsageError("--shard takes I/N, with I from 0 to N", value=text, remedy="e.g. 0/4")
    if not night:
        problem = "--shard needs --night, by which shards find each other"
        raise UsageError(problem, remedy="give each the same --night NAME")
    return int(match[1]), int(match[2])


def _night(records: str, name: str | None, clusters: list[str], shards: int) -> Night:
    """Opens the store and returns the night. Raises `UsageError` if its name is invalid or was already reported."""
    from pytest_k8sha.nightly.baseline import NIGHT, Baseline
    from pytest_k8sha.nightly.night import Night, default_name
    from pytest_k8sha.nightly.stores import open_store

    name = name or default_name()
    if not re.fullmatch(NIGHT, name):
        rule = "must consist of letters and digits, with . _ - allowed between them"
        raise UsageError(f"a night's name {rule}", value=name)

    store = open_store(records)
    baseline = Baseline.load(store)
    if name in baseline.nights:
        remedy = "give another --night"
        raise UsageError("this night has already been reported", value=name, remedy=remedy)

    return Night(store, baseline, name, clusters, shards)


@contextmanager
def _prepared(out: Path) -> Iterator[None]:
    """Locks the folder, and removes the previous night's copies from it. Refuses a folder with other records."""
    marker = out / ".nightly"
    remedy = "name another --out"
    with ExitStack() as stack:
        with write_errors(out, remedy=remedy):
            out.mkdir(parents=True, exist_ok=True)
            if not marker.exists() and any(out.glob("record*.jsonl")):
                problem = "the folder has records of another run"
                raise UsageError(problem, value=str(out), remedy=remedy)

            # The index lists the digests of the copies in this folder, so no other run may replace them.
            lock = stack.enter_context(marker.open("a"))
            if not file_locks.claim(lock.fileno()):
                problem = "another nightly run is writing to the folder"
                raise UsageError(problem, value=str(out), remedy=remedy)

            for path in [*out.glob("record-*.jsonl"), *out.glob("teams/*/index.html")]:
                path.unlink()
        yield


def _copy_records(
    tonight: Night, dead: dict[int, str], out: Path, failures: Failures, stack: ExitStack
) -> tuple[Path, dict[str, list[Path]]]:
    """Copies the night's records to ``out``, or after an error to a temporary folder. Returns it, and the copies."""
    if not failures.errors:
        with failures.collected():
            return out, tonight.records(out, dead)

    # The receivers still get the findings, and the store still gets the reports.
    folder = stack.enter_context(temporary.folder())
    return folder, tonight.records(folder, dead)


def _write_reports(
    outcome: NightOutcome, folder: Path, failures: Failures, *, is_out: bool, team_pages: bool
) -> None:
    def write(target: Path) -> None:
        outcome.write_reports(target)
        if team_pages:
            outcome.write_team_pages(target)

    with failures.collected():
        write(folder)

    # If --out cannot be written, the store must still get the reports.
    if failures.errors and is_out:
        with failures.collected(), temporary.folder() as spare:
            write(spare)


def _show(outcome: NightOutcome, out: Path, arguments: str, *, details: bool) -> None:
    """Prints the result of the night.

    After an error of the run, it prints everything, because the records in ``out`` may be missing.
    """
    from pytest_k8sha.nightly import message
    from pytest_k8sha.results.terminal.overview import ROWS, Overview

    report = [] if outcome.errors else [f"report: {out / 'index.html'}"]
    if details or outcome.errors:
        overview = Overview(outcome.model, None, outcome.exceptions, arguments, report)
        lines = [*overview.details(with_entries=False), ""]
        lines += [message.title(outcome), *message.lines(outcome)]
    else:
        lines = message.screen(outcome, arguments, report, ROWS - OTHER_ROWS - _INDEX_ROWS)

    console.say_all(lines)


def _notify(outcome: NightOutcome, receivers: Sequence[Receiver], link: str) -> bool:
    """Sends the notifications, and returns whether all were delivered."""
    from pytest_k8sha.core.notifications.delivery import send
    from pytest_k8sha.nightly import message

    if not outcome.noteworthy:
        return True

    deliveries = send(receivers, message.notification(outcome, link))
    for delivery in deliveries:
        console.note(str(delivery))
    if not deliveries:
        console.note("no notification is sent: neither --notify nor K8SHA_NOTIFY is set")

    return not any(delivery.error for delivery in deliveries)


def _notify_teams(
    outcome: NightOutcome, teams: Mapping[str, TeamReceivers], link: str
) -> list[str]:
    """Notifies each team, and returns those with a receiver that failed."""
    from pytest_k8sha.nightly.team_receivers import notify

    unnotified = []
    for team, entry in teams.items():
        deliveries = notify(outcome, team, entry, link)
        for delivery in deliveries:
            console.note(f"team {team}: {delivery}")
        if any(delivery.error for delivery in deliveries):
            unnotified.append(team)
    return unnotified

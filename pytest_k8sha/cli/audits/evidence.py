"""``k8sha evidence``: signed evidence of a drill, a run or a period."""

from __future__ import annotations

import re
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    ProgramFailed,
    ProgramUnavailable,
    UsageError,
)
from pytest_k8sha.core.text import one_line

if TYPE_CHECKING:
    from pytest_k8sha.audits.pack import Pack
    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.period import Period

_MAX_LINES = 20
"""How many irregularities, and how many omitted files, are printed. The pack lists all."""

controls_option = click.option(
    "--controls",
    "controls_file",
    type=options.PATH,
    metavar="FILE",
    help="Your mapping of drills to controls; `k8sha evidence controls` prints the default.",
)


def require_extra() -> None:
    """Raises `EnvironmentFailure` unless the libraries for signatures and time stamps are installed."""
    missing = [
        name
        for name in ("in_toto_attestation", "securesystemslib", "rfc3161_client")
        if not find_spec(name)
    ]
    if missing:
        remedy = "pip install in-toto-attestation rfc3161-client securesystemslib"
        raise EnvironmentFailure(f"evidence packs need {', '.join(missing)}", remedy=remedy)


@click.group("evidence", cls=options.Group)
def evidence() -> None:
    """Create signed evidence for an auditor. `k8sha verify` checks it."""


@evidence.command("pack")
@click.argument("source", type=options.PATH, metavar="FOLDER")
@click.option(
    "--key",
    required=True,
    type=click.Path(path_type=Path, readable=False),
    metavar="FILE",
    help="The signing key, for example from `openssl genpkey -algorithm ed25519 -out FILE`.",
)
@click.option(
    "-o",
    "--out",
    type=options.PATH,
    metavar="FILE",
    help="The archive. Default: evidence.tar.gz, evidence-withheld.tar.gz or evidence-PERIOD.tar.gz in FOLDER.",
)
@click.option(
    "--period",
    metavar="YEAR|FROM..TO",
    help="Pack the drills and nights of a period, such as 2026 or 2025-10-01..2026-09-30.",
)
@options.repeatable(
    "--records",
    metavar="FOLDER|s3://BUCKET/PREFIX",
    help="With --period: a store of nightly runs, or another folder of drills.",
)
@options.repeatable(
    "--plan",
    type=options.PATH,
    metavar="FILE",
    help="With --period: a continuity file, or their folder (default: the current folder).",
)
@click.option("--tsa", metavar="URL", help="An RFC 3161 authority that time-stamps the signature.")
@click.option(
    "--withhold", is_flag=True, help="Replace personal names and addresses with pseudonyms."
)
@options.repeatable(
    "--withhold-text", "texts", metavar="TEXT", help="Also replace TEXT; implies --withhold."
)
@click.option("--no-pdf", is_flag=True, help="Pack the report as HTML only; needs no Chromium.")
@controls_option
@options.as_json
def pack(
    source: Path,
    *,
    key: Path,
    out: Path | None,
    tsa: str | None,
    withhold: bool,
    texts: tuple[str, ...],
    no_pdf: bool,
    controls_file: Path | None,
    as_json: bool,
    period: str | None = None,
    records: tuple[str, ...] = (),
    plan: tuple[Path, ...] = (),
) -> None:
    """Pack and sign the record in FOLDER, with its attachments, its report and OSCAL documents.

    The exit code is 0 when the pack was written, whatever the verdict. A failed or killed drill keeps its verdict,
    and accepted findings count as failed. No pack is written if the record or an attachment was modified, if a newer
    release wrote the record, or if the time stamp authority, which is contacted without a proxy, returns no time
    stamp. An attachment that is binary, or appears to contain a credential, is listed but not included.

    The key is Ed25519, ECDSA P-256 or RSA. An encrypted key takes its passphrase from K8SHA_KEY_PASSPHRASE. The PDF
    uses this machine's fonts, so Chinese names need a font such as Noto Sans CJK. Where Chromium cannot start its
    sandbox, pass --no-pdf, or set K8SHA_CHROMIUM to a script that runs `exec chromium --no-sandbox "$@"`. The printed
    page runs no script and loads nothing.

    With --period, pack the drills and nightly runs at any depth below FOLDER and --records, with a summary and the
    continuity plan. From a bucket, only nights are read. Days are in UTC, and the pack of a period that has not ended
    is marked as interim. A damaged or missing record is named, and counts neither as done nor as passed; the rest is
    packed. Near the limit of 1 GiB, the oldest nightly records are counted and listed with their heads, but not
    included. The pack has each index as a whole, also its entries outside the period. --withhold is not available.

    Drills of a period: one is late if its first complete run is after its date, and missed without such a run. Each
    finding is a weakness, even without a file of improvements. A pass on a test cluster closes only what was found on
    a test cluster. If an objective has changed since a drill, a service must meet both limits. An incident that
    exceeded an RTO is listed even if the drills passed.

    Nights of a period: an incomplete run does not count as checked, and with several clusters the first page counts
    the nights on which all were checked. A problem is accepted if exceptions in the index covered it on the last
    checked night. A finding that still fails after its exception has ended is an irregularity. Exceptions for
    inconclusive subjects are not listed, and their nights count as having incomplete checks. Checks that lacked a
    prerequisite are counted apart from those that did not apply, and suggestions apart from problems.
    """
    require_extra()
    from pytest_k8sha.audits import period_pack
    from pytest_k8sha.audits.pack import check_arguments, make
    from pytest_k8sha.audits.signing import SigningKey
    from pytest_k8sha.drills import controls
    from pytest_k8sha.drills.continuity.period import Period

    withheld = texts if withhold or texts else None
    days = None if period is None else Period.parse(period)
    if days is None:
        _require_one_run(source, has_period_options=bool(records or plan))
        name = "evidence" if withheld is None else "evidence-withheld"
    elif withheld is None:
        name = f"evidence-{days}".replace(" ", "-")
    else:
        raise UsageError(
            "names cannot be withheld in the pack of a period",
            remedy="omit --withhold and --withhold-text, or pack each drill by itself",
        )

    signer = SigningKey(key)
    mapping = controls.load(controls_file)
    folder = source if source.is_dir() else source.parent
    out = out or folder / f"{name}.tar.gz"
    check_arguments(out, tsa)

    try:
        if days is None:
            packed = make(
                source,
                out,
                signer,
                mapping=mapping,
                withhold=withheld,
                with_pdf=not no_pdf,
                tsa=tsa,
            )
        else:
            with temporary.folder() as downloads:
                summary = _read_period(days, [str(source), *records], plan, downloads)
                packed = period_pack.make(
                    summary, out, signer, mapping=mapping, with_pdf=not no_pdf, tsa=tsa
                )
    except (ProgramUnavailable, ProgramFailed) as error:
        # The browser is the only program that runs.
        remedy = "pass --no-pdf to leave out the PDF"
        if error.remedy:
            remedy = f"{error.remedy}; or {remedy}"
        raise type(error)(error.problem, value=error.value, remedy=remedy) from error

    fingerprint = signer.public.fingerprint
    if as_json:
        console.dump(
            {
                "pack": str(out.resolve()),
                "key": fingerprint,
                "files": packed.files,
                "predicate": packed.predicate,
            }
        )
    else:
        _show(packed, fingerprint)


def _require_one_run(source: Path, *, has_period_options: bool) -> None:
    """Raises `UsageError` if the arguments make sense only with ``--period``."""
    from pytest_k8sha.results.labels import listed

    option = f"--period {clock.wall().year}"
    if has_period_options:
        raise UsageError(
            "--records and --plan need --period", remedy=f"add a period, such as {option}"
        )
    if not source.is_dir() or any(source.glob("record*.jsonl")):
        return

    below = sorted({str(path.parent) for path in source.rglob("record*.jsonl")})
    if below:
        raise UsageError(
            f"{source} has no record of its own, but these folders do: {listed(below, 6)}",
            remedy=f"name one of them, or pack a year with {option}",
        )


def _read_period(
    period: Period, locations: list[str], plan: tuple[Path, ...], downloads: Path
) -> Summary:
    """Reads the continuity files, the drills and the nights. Remote stores are copied into ``downloads``."""
    from pytest_k8sha.audits import period_summary
    from pytest_k8sha.drills.continuity import files

    opened = files.load(plan or [Path()], required=bool(plan))
    folders = []
    for number, location in enumerate(locations):
        if "://" in location:
            # The pages name a store after its folder.
            name = re.sub(r"\W+", "-", location.partition("://")[2]).strip("-")
            folder = downloads / str(number) / name
            _download(location, folder)
        else:
            folder = Path(location)
        folders.append(folder)
    return period_summary.load(period, opened, folders, clock.wall().date())


def _download(location: str, folder: Path) -> None:
    from pytest_k8sha.nightly.stored_history import download
    from pytest_k8sha.nightly.stores import open_store

    if not download(open_store(location), folder):
        raise UsageError(
            "the store has no night", value=location, remedy="name the --records of `k8sha nightly`"
        )


def _show(packed: Pack, fingerprint: str) -> None:
    """Prints what the pack attests, what it lacks, and where it is."""
    from pytest_k8sha.audits.archive import signed_count

    predicate = packed.predicate
    console.say(predicate["summary"])

    irregularities = [f"- {text}" for text in predicate.get("irregularities", ())]
    omitted = [f"omitted: {name}: {reason}" for name, reason in predicate["omitted"].items()]
    for lines in (irregularities, omitted):
        for line in lines[:_MAX_LINES]:
            console.say(one_line(line))
        if len(lines) > _MAX_LINES:
            console.say(f"and {len(lines) - _MAX_LINES:,} more, which the pack lists")

    for index in predicate["indexes"]:
        console.say(
            f"{index.get('name', 'index')}: {index['length']} entries, head {index['head']}"
        )

    if predicate["withheld"] is not None:
        counts = [f"{kind}: {count}" for kind, count in sorted(predicate["withheld"].items())]
        summary = ", ".join(counts) or "nothing"
        console.say(
            f"withheld ({summary}); review the pack before sharing it: free text may contain other names"
        )

    stamped = ", time-stamped" if predicate["timestamped"] else ""
    console.say(
        f"pack: {packed.path.resolve()} ({signed_count(packed.files)} signed files{stamped})"
    )
    console.say(f"key: {fingerprint}")
    console.say("Give the auditor the public key or this fingerprint separately from the pack.")


@evidence.command("controls")
def print_controls() -> None:
    """Print the mapping of drills to controls, for a compliance owner to confirm."""
    from pytest_k8sha.drills import controls

    console.write(controls.BUNDLED.read_text("utf-8"))

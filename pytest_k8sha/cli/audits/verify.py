"""``k8sha verify``: checks the hash chain of a record, or a signed evidence pack."""

from __future__ import annotations

import sys
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.text import listed

MAX_PROBLEMS = 30
"""The maximum number of problems that are printed. ``--json`` lists all."""


@click.command("verify", cls=options.Command)
@click.argument("record", type=options.PATH, metavar="RECORD|PACK")
@click.option(
    "--head",
    metavar="HEX",
    help="The head that a run reported. For a pack, also that of an index, as in a notification.",
)
@click.option(
    "--length", type=click.IntRange(min=0), metavar="N", help="The line count, as reported."
)
@click.option(
    "--key",
    type=options.PATH,
    metavar="FILE",
    help="For a pack: the public key, as the signer gave it to you.",
)
@click.option(
    "--tsa-ca",
    type=options.PATH,
    metavar="FILE",
    help="For a pack: the time stamp authority's root certificate.",
)
@click.option(
    "--earlier",
    type=options.PATH,
    metavar="PACK",
    help="For the pack of a period: check that it continues the indexes of this earlier pack.",
)
@click.option(
    "--original",
    type=options.PATH,
    metavar="FOLDER",
    help="For a pack: check that it comes from this run.",
)
@click.option(
    "--withhold-text",
    "texts",
    multiple=True,
    metavar="TEXT",
    help="With --original: as when it was packed.",
)
@options.as_json
def verify(
    record: Path,
    *,
    head: str | None,
    length: int | None,
    key: Path | None,
    tsa_ca: Path | None,
    original: Path | None,
    texts: tuple[str, ...],
    as_json: bool,
    earlier: Path | None = None,
) -> None:
    """Check that a RECORD or an evidence PACK is complete and unchanged.

    The hash chain detects lines that were edited, removed or moved. Only a chain head that was stored elsewhere, or the
    signature of a pack, proves that the entire record was not replaced. The exit code is 0 when everything verifies,
    whatever the verdicts in it are, else 1.

    A pack never verifies without --key. The command checks its signatures, its files and the chains of its records, and
    names each changed or added file. For a record of a newer release, it verifies the chain, and says that reading the
    results needs an upgrade.

    With --earlier, each index of the earlier pack must be the beginning of an index of this one. That pack can cover a
    period or one drill, and can have another key. A pack that has no index cannot be compared.
    """
    from pytest_k8sha.audits import archive
    from pytest_k8sha.cli.audits.evidence import require_extra

    if archive.is_pack(record):
        require_extra()
        from pytest_k8sha.audits import verification

        pack = verification.verify(
            record,
            key,
            tsa_ca=tsa_ca,
            head=head,
            length=length,
            original=original,
            withheld_texts=texts,
            earlier=earlier,
        )
        outcome = {"whole": not pack.problems, **asdict(pack)}
        subject = str(record)
    elif key or tsa_ca or original or texts or earlier:
        remedy = "give the archive from `k8sha evidence pack`, or the folder that it unpacks to"
        raise UsageError(
            "the options are for a signed pack, and this is not one",
            value=str(record),
            remedy=remedy,
        )
    else:
        outcome = _verify_record(record, head, length)
        subject = f"{outcome['length']} lines, head {outcome['head']}"

    if as_json:
        console.dump(outcome)
    else:
        _show(subject, outcome["problems"], outcome["notes"])

    if outcome["problems"]:
        sys.exit(1)


def _verify_record(path: Path, head: str | None, length: int | None) -> dict[str, Any]:
    """Verifies the hash chain of a record. Returns its head and length, with the problems and notes."""
    from pytest_k8sha.core.safety import hash_chain

    paths = hash_chain.files(path) if path.is_dir() else [path]
    if len(paths) > 1:
        remedy = f"name one of them: {listed(paths)}"
        raise UsageError("the folder has several records", value=str(path), remedy=remedy)

    verification = hash_chain.verify(paths[0], head, length)
    problems = [str(problem) for problem in verification.problems]
    notes = []
    if verification.continued:
        notes.append("a drill in it was killed; a later run resumed it or rolled it back")
    elif verification.crashed:
        problems.append(
            "a run in it has no end: it crashed or is still running, or lines were cut off"
        )

    if verification.ok and (verification.drill_version or verification.unknown_kinds):
        from pytest_k8sha.audits.sources import newer_format

        reason = newer_format(verification)
        if reason:
            notes.append(
                f"{reason}; the chain was checked, but reading its results needs an upgrade"
            )
    if head is None:
        notes.append("without --head, the replacement of the entire record cannot be detected")

    anchor = {"head": verification.head, "length": verification.length}
    return {"whole": not problems, **anchor, "problems": problems, "notes": notes}


def _show(subject: str, problems: list[str], notes: list[str]) -> None:
    verdict = "not verified" if problems else "verified"
    lines = [f"{verdict}: {subject}"]
    lines += [f"  {problem}" for problem in problems[:MAX_PROBLEMS]]
    if len(problems) > MAX_PROBLEMS:
        lines.append(f"  and {len(problems) - MAX_PROBLEMS:,} more, which --json lists")

    for line in [*lines, *notes]:
        # A modified file must not fake the verdict with control characters.
        escaped = line if line.isprintable() else repr(line)[1:-1]
        console.say(escaped)

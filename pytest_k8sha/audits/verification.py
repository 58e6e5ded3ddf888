"""Verifies an evidence pack: its signer, each file, the Statement, the chains of its records, and the time stamp.

The Statement is the signed list of the pack's files, with their digests. It also has the last hash and the length
of each record.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel, ValidationError

from pytest_k8sha.audits import archive, pack_indexes, sources, timestamp
from pytest_k8sha.audits.archive import ENVELOPE, PUBLIC_KEY, SIGNATURE, SUMS, TIMESTAMP
from pytest_k8sha.audits.signing import PREDICATE_TYPE, PublicKey
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety import hash_chain

if TYPE_CHECKING:
    from cryptography.x509 import Certificate


class _Anchor(BaseModel):
    name: str
    head: str
    length: int


class _Subject(BaseModel):
    name: str
    digest: dict[str, str]


class _Predicate(BaseModel):
    summary: str
    records: list[_Anchor]
    omitted: dict[str, str]
    withheld: dict[str, int] | None
    timestamped: bool
    period: dict[str, str] | None = None
    damaged: dict[str, str] = {}
    indexes: list[pack_indexes.PackedIndex] = []


class _Statement(BaseModel):
    subject: list[_Subject]
    predicate: _Predicate


@dataclass
class PackVerification:
    """The result of verifying a pack.

    ``notes`` and ``predicate`` say what the pack attests; they are empty when there is a problem.
    """

    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    predicate: dict[str, Any] = field(default_factory=dict)


def verify(
    path: Path,
    key: Path | None,
    *,
    tsa_ca: Path | None = None,
    head: str | None = None,
    length: int | None = None,
    original: Path | None = None,
    withheld_texts: tuple[str, ...] = (),
    earlier: Path | None = None,
) -> PackVerification:
    """Verifies a pack. ``key`` is the signer's public key. Without it, the pack's own key is used, and verification
    fails.

    ``head`` and ``length`` are those of a signed report, and ``head`` can be that of a notification. ``original`` is
    the folder that the pack was made from, and ``earlier`` a pack whose indexes this one must continue. Raises
    `UsageError` for a file that cannot be read, and for a pack of a newer release.
    """
    trusted = PublicKey.load(key) if key else None
    roots = timestamp.load_roots(tsa_ca) if tsa_ca else None
    files = archive.read(path)
    missing = [name for name in (SUMS, SIGNATURE, ENVELOPE, PUBLIC_KEY) if name not in files]
    if missing:
        return PackVerification([f"{name} is missing" for name in missing])

    signer = trusted or PublicKey.from_pem(files[PUBLIC_KEY], PUBLIC_KEY)
    sums_signed = signer.verifies(files[SIGNATURE], files[SUMS])
    document = signer.statement(files[ENVELOPE])
    if document is None:
        other_key = f"the key {signer.fingerprint} did not sign the pack"
        return PackVerification([f"{ENVELOPE} was changed" if sums_signed else other_key])

    statement = _parse(document)
    predicate = statement.predicate
    if original and predicate.period:
        raise UsageError(
            "--original is for the pack of one drill or run, and this one covers a period",
            value=str(path),
            remedy="omit --original; --head HEX checks that the pack contains a record",
        )

    problems = [
        *_file_problems(files, statement, sums_signed=sums_signed),
        *_record_problems(files, predicate),
    ]
    notes = [
        predicate.summary,
        f"{archive.signed_count(files)} signed files, key {signer.fingerprint}",
        *_content_notes(predicate),
    ]
    if head is not None or length is not None:
        anchor = _against_anchor(files, predicate, head and head.strip().lower(), length)
        problems += anchor.problems
        notes += anchor.notes

    try:
        notes.append(_time(files, predicate, roots))
    except ValueError as error:
        problems.append(f"the time stamp does not verify: {error}")

    if original:
        problems += _differences(files, predicate, original, withheld_texts)
        notes.append(f"its records and attachments derive from {original}")

    if earlier:
        comparison = _against_earlier(files, predicate, earlier, signer)
        problems += comparison.problems
        notes += comparison.notes

    if trusted is None:
        remedy = "get the public key from the signer, and give it as --key"
        problems.append(
            f"the signer is unknown: the pack names its own key ({signer.fingerprint}); {remedy}"
        )
    if problems:
        return PackVerification(problems)

    return PackVerification([], notes, document["predicate"])


def _against_anchor(
    files: dict[str, bytes], predicate: _Predicate, head: str | None, length: int | None
) -> PackVerification:
    """Verifies that a record or an index of the pack has the head and the length. None matches any."""
    for record in predicate.records:
        if head in {None, record.head} and length in {None, record.length}:
            return PackVerification()

    if head and pack_indexes.has_head(files, predicate.indexes, head, length):
        return PackVerification(notes=[f"an index of the pack is unchanged up to the head {head}"])

    problem = "no record of the pack matches --head and --length, nor does an index"
    if predicate.withheld is not None:
        problem += "; a copy with withheld names has a different head"
    return PackVerification([problem])


def _against_earlier(
    files: dict[str, bytes], predicate: _Predicate, path: Path, signer: PublicKey
) -> PackVerification:
    """Verifies that the indexes of a pack continue those of the earlier pack at ``path``."""
    if not predicate.period:
        raise UsageError(
            "--earlier is for the pack of a period, and this one covers one drill or run",
            remedy="verify the pack of the period, and name this one with --earlier",
        )

    # The auditor has kept the earlier pack, and its key may have been replaced since.
    earlier_files = archive.read(path)
    earlier_key = signer
    if PUBLIC_KEY in earlier_files:
        earlier_key = PublicKey.from_pem(earlier_files[PUBLIC_KEY], PUBLIC_KEY)

    is_complete = earlier_files.keys() >= {SUMS, SIGNATURE, ENVELOPE}
    document = earlier_key.statement(earlier_files[ENVELOPE]) if is_complete else None
    if document is None:
        return PackVerification([f"the earlier pack {path} has no valid signature"])

    statement = _parse(document)
    sums_signed = earlier_key.verifies(earlier_files[SIGNATURE], earlier_files[SUMS])
    damage = list(_file_problems(earlier_files, statement, sums_signed=sums_signed))
    if damage:
        return PackVerification([f"the earlier pack {path}: {problem}" for problem in damage])

    indexes = statement.predicate.indexes
    if not indexes:
        raise UsageError(
            "the earlier pack has no index to compare with",
            value=str(path),
            remedy="omit --earlier; only packs of stores with an index have one",
        )

    problems = list(pack_indexes.differences(files, predicate.indexes, earlier_files, indexes))
    notes = [f"it continues each index of {path}"]
    if earlier_key.fingerprint != signer.fingerprint:
        notes.append(f"another key signed the earlier pack: {earlier_key.fingerprint}")
    return PackVerification(problems, notes)


def _content_notes(predicate: _Predicate) -> Iterator[str]:
    """Yields which records the pack has, and what it lacks."""
    if predicate.period:
        yield f"records with an intact hash chain: {len(predicate.records)}; --json lists their heads"
    else:
        for record in predicate.records:
            yield f"{record.name}: {record.length} lines, head {record.head}"

    for index in predicate.indexes:
        yield f"{index.name or 'index'}: {index.length} entries, head {index.head}"
    for name, reason in predicate.damaged.items():
        yield f"{name} was already damaged or missing when the pack was signed: {reason}"
    for name, reason in predicate.omitted.items():
        yield f"{name} is not in the pack: {reason}"


def _parse(document: dict[str, Any]) -> _Statement:
    """Validates the Statement. Raises `UsageError` for an unknown type, and `Damaged` for a malformed field."""
    if document.get("predicateType") != PREDICATE_TYPE:
        problem = "a newer release or another program created the pack; its Statement has the type"
        remedy = "upgrade pytest-k8sha, or follow VERIFY.txt in the pack"
        raise UsageError(problem, value=document.get("predicateType"), remedy=remedy)

    try:
        return _Statement.model_validate(document)
    except ValidationError as error:
        location = ".".join(map(str, error.errors()[0]["loc"]))
        raise archive.Damaged(
            "the Statement of the pack has a malformed field", value=location
        ) from None


def _file_problems(
    files: dict[str, bytes], statement: _Statement, *, sums_signed: bool
) -> Iterator[str]:
    """Yields the files that were changed, removed or added since the pack was signed."""
    expected = {subject.name: subject.digest.get("sha256") for subject in statement.subject}
    actual = archive.digests(files)
    sums = re.findall(r"(?m)^(\w+)  (.*)$", files[SUMS].decode(errors="replace"))
    listed = {name: digest for digest, name in sums}
    if not sums_signed:
        yield f"{SUMS} or {SIGNATURE} was changed: the signature does not match"
    elif listed != expected | {ENVELOPE: actual[ENVELOPE]}:
        yield f"{ENVELOPE} is not the one that {SUMS} lists: it was changed, or the two come from different packs"

    for name, digest in expected.items():
        if actual.get(name) != digest:
            yield f"{name} was changed" if name in actual else f"{name} is missing"

    # These files are made from the Statement, so it cannot list them.
    unlisted = {SUMS, SIGNATURE, ENVELOPE}
    if statement.predicate.timestamped:
        unlisted.add(TIMESTAMP)

    for name in sorted(actual.keys() - expected.keys() - unlisted):
        yield f"{name} was added, and is not signed"


def _record_problems(files: dict[str, bytes], predicate: _Predicate) -> Iterator[str]:
    """Verifies the hash chains. Accepts a last line that a crash truncated: it was signed that way, and the file's
    digest covers it."""
    for record in predicate.records:
        with sources.on_disk({"record.jsonl": files.get(record.name, b"")}) as (path,):
            try:
                problems = hash_chain.verify(path, record.head, record.length).problems
            except UsageError as error:
                problems = (hash_chain.Problem(0, "format", error.problem),)
        yield from (f"{record.name}: {problem}" for problem in problems if problem.kind != "cut")


def _time(files: dict[str, bytes], predicate: _Predicate, roots: list[Certificate] | None) -> str:
    """Verifies the time stamp, and returns a note on what it proves. Raises `ValueError` if it is missing or
    invalid.
    """
    if TIMESTAMP not in files:
        if predicate.timestamped or roots:
            raise ValueError(f"{TIMESTAMP} is missing")
        return "no time stamp: all times come from the signer's clocks"
    if roots is None:
        return "the time stamp was not checked: give the authority's root certificate as --tsa-ca"

    time = timestamp.verify(files[TIMESTAMP], files[SIGNATURE], roots)
    return f"the authority attests that the signature existed at {time:%Y-%m-%d %H:%M:%S} UTC"


def _differences(
    files: dict[str, bytes], predicate: _Predicate, original: Path, texts: tuple[str, ...]
) -> list[str]:
    """Derives the records and attachments from the original folder again, and names those that differ in the pack."""
    derived = sources.collect(original, withhold=None if predicate.withheld is None else texts)
    expected = derived.records | derived.attachments
    problem = f"does not derive from {original}"
    if "text" in (predicate.withheld or {}):
        problem += "; give each --withhold-text that it was packed with"

    names = sorted({*expected, *(record.name for record in predicate.records)})
    return [f"{name} {problem}" for name in names if files.get(name) != expected.get(name)]

"""The sources of a pack in the folder of a run: the verified records, and the attachments that they name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.audits import archive
from pytest_k8sha.audits.withholding import Pseudonyms
from pytest_k8sha.core import limits, temporary
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills import report as drill_report
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.index import reader

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.index.reader import Index


@dataclass
class Sources:
    """Files by their names in the pack. ``omitted`` has the reason for each attachment that is not among them."""

    records: dict[str, bytes] = field(default_factory=dict)
    attachments: dict[str, bytes] = field(default_factory=dict)
    omitted: dict[str, str] = field(default_factory=dict)
    pseudonyms: Pseudonyms | None = None
    index: Index | None = None
    """That of the store in which the run is."""


def newer_format(verification: hash_chain.Verification) -> str:
    """Returns why this release cannot interpret all of a record. Empty if it can."""
    if verification.drill_version > drill_record.VERSION:
        detail = f"its drill has format {verification.drill_version}, and this release reads {drill_record.VERSION}"
    elif verification.unknown_kinds:
        detail = f"it has lines of the kind {', '.join(map(repr, verification.unknown_kinds))}"
    else:
        return ""

    return f"a newer release of pytest-k8sha wrote the record: {detail}"


def collect(source: Path, *, withhold: Sequence[str] | None = None) -> Sources:
    """Reads a record, or the folder of one. With ``withhold``, names, addresses and these texts become pseudonyms.

    Raises `UsageError` for a record that is damaged, still written or too new, and for an attachment that was changed.
    """
    paths = hash_chain.files(source)
    sources = Sources(index=reader.of_run(paths[0].parent))
    for path in paths:
        _require_usable(path, sources.index)
        # A record that was given under another name is packed under the usual one.
        is_usual = path.match("record*.jsonl") and archive.safe_name(path.name)
        name = path.name if is_usual else "record.jsonl"
        sources.records[name] = limits.read_bytes(path, limits.EVIDENCE_SIZE)

    if not any(b"\n" in content for content in sources.records.values()):
        raise UsageError("the record is empty", value=str(source))

    drill = drill_report.load(paths)
    for attachment in drill.end.attachments if drill else ():
        content = read_attachment(paths[0].parent, attachment)
        reason = reason_to_omit(content)
        if reason:
            sources.omitted[attachment.path] = reason
        else:
            sources.attachments[f"attachments/{attachment.path}"] = content

    if withhold is None:
        return sources
    return _withheld(sources, paths, withhold, _sizes_by_digest(drill) if drill else {})


def _sizes_by_digest(drill: drill_record.DrillResult) -> dict[str, int]:
    """Returns the digests that a drill's record has of other files. Only an attachment has a size other than 0."""
    of_inputs = [drill.plan.digest, *(file.sha256 for file in drill.plan.inputs or ())]
    sizes = {attachment.sha256: attachment.size for attachment in drill.end.attachments}
    return dict.fromkeys(filter(None, of_inputs), 0) | sizes


def _withheld(
    sources: Sources, paths: list[Path], texts: Sequence[str], sizes: dict[str, int]
) -> Sources:
    """Returns a copy with pseudonyms. ``paths`` are those of the records, and ``sizes`` is by original digest."""
    records = [hash_chain.read(path) for path in paths]
    pseudonyms = Pseudonyms(records, texts, map(bytes.decode, sources.attachments.values()))
    copy = Sources(pseudonyms=pseudonyms, index=sources.index)

    # An original digest could confirm a guessed name. It is replaced by that of the copy, or else withheld.
    digests = {digest: ("withheld", size) for digest, size in sizes.items()}
    for name, original in sources.attachments.items():
        content = pseudonyms.text(original.decode()).encode()
        copy.attachments[f"attachments/{pseudonyms.text(name.partition('/')[2])}"] = content
        digests[sha256(original).hexdigest()] = (sha256(content).hexdigest(), len(content))

    copy.omitted = {pseudonyms.text(name): reason for name, reason in sources.omitted.items()}
    for name, record in zip(sources.records, records, strict=True):
        copy.records[name] = pseudonyms.record(record, digests)
    return copy


@contextmanager
def on_disk(records: Mapping[str, bytes]) -> Iterator[list[Path]]:
    """Yields the records as temporary files, for readers that need paths."""
    with temporary.folder() as folder:
        paths = [Path(folder, Path(name).name) for name in records]
        for path, content in zip(paths, records.values(), strict=True):
            path.write_bytes(content)
        yield paths


def _require_usable(path: Path, index: Index | None) -> None:
    """Raises `UsageError` for a record that is still written, was changed, or comes from a newer release."""
    verification = hash_chain.verify(path)
    hash_chain.refuse_busy(path)
    for problem in verification.problems:
        if problem.kind != "cut":
            raise UsageError(
                f"{path} was changed after it was written: {problem}",
                remedy="use an unchanged copy",
            )

    listed_head = index.head_of(path) if index else ""
    if listed_head and listed_head != verification.head:
        raise UsageError(
            f"{path} was changed after it was written: the index of its store lists the head {listed_head}",
            remedy="use an unchanged copy",
        )

    reason = newer_format(verification)
    if reason:
        raise UsageError(f"{path}: {reason}", remedy="upgrade pytest-k8sha")


def read_attachment(folder: Path, attachment: drill_record.Attachment) -> bytes:
    """Reads an attachment. Raises `UsageError` if it is outside the folder, cannot be read, or has another digest."""
    path = folder / attachment.path
    remedy = "restore the folder as the drill left it"
    is_safe = archive.safe_name(attachment.path)
    if not (is_safe and path.resolve().is_relative_to(folder.resolve())):
        problem = "an attachment is outside the folder of the record"
        raise UsageError(problem, value=attachment.path, remedy=remedy)

    try:
        content = limits.read_bytes(path, limits.EVIDENCE_SIZE)
    except OSError as error:
        raise UsageError(
            f"an attachment cannot be read: {error.strerror}", value=str(path), remedy=remedy
        ) from error

    if sha256(content).hexdigest() != attachment.sha256:
        raise UsageError(
            "an attachment was changed after the drill", value=str(path), remedy=remedy
        )
    return content


def reason_to_omit(content: bytes) -> str:
    """Returns why an attachment must stay out of the pack. Empty if it may be included."""
    text = content.decode("utf-8", "replace")
    if "\0" in text or text.encode() != content:
        return "it is not UTF-8 text, and cannot be searched for secrets"
    if Redactor().text(text) == text:
        return ""

    return "it holds what looks like a credential"

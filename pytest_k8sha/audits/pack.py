"""Creates an evidence pack.

The Statement names the records, attachments, reports and OSCAL documents. ``SHA256SUMS`` lists these and the envelope,
and has a detached signature by the same key, so that verifying needs no JSON parser. The time stamp is on that
signature.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha import __version__
from pytest_k8sha import results as reports
from pytest_k8sha.audits import archive, oscal, pack_indexes, sources, timestamp
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import http_request
from pytest_k8sha.drills import controls
from pytest_k8sha.drills import report as drill_report
from pytest_k8sha.results import copies, labels
from pytest_k8sha.results.formats import pdf
from pytest_k8sha.results.html import rendering, run_page

if TYPE_CHECKING:
    from pytest_k8sha.audits.signing import SigningKey
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.results.model import ReportModel

_INSTRUCTIONS = """\
How to verify this evidence

Type the indented commands in this folder. They need sha256sum and OpenSSL 3.

1. The signer. Compare this fingerprint with the one that the signer gave you
   separately from this pack. If they differ, the other steps prove nothing.

    openssl pkey -pubin -in public-key.pem -outform DER | sha256sum

2. The list of files was signed with that key.

    {verify}

3. Each file is as it was signed. A file that SHA256SUMS does not list is not
   part of the evidence.

    sha256sum --check --strict SHA256SUMS
{timestamp}
Then open report.html. The head and length that it names for a record are
"hash" and "seq" plus 1 of that record's last line.

With pytest-k8sha, `k8sha verify . --key SIGNER.pem` does all of this, and also
checks the hash chain and the in-toto Statement in statement.dsse.json.
"""
_TIMESTAMP = r"""
4. The signature existed at the time that the last command prints.
   ../tsa-ca.pem is the authority's root certificate: get it from the authority.
   -attime checks the authority's certificate as of the time stamp, because it
   may have expired since. The second form of date is for macOS.

    stamp=$(openssl ts -reply -in SHA256SUMS.sig.tsr -text | sed -n 's/\.[0-9]*//; s/^Time stamp: //p')
    at=$(date -u -d "$stamp" +%s 2> /dev/null || date -u -j -f '%b %e %T %Y GMT' "$stamp" +%s)
    openssl ts -verify -data SHA256SUMS.sig -in SHA256SUMS.sig.tsr -CAfile ../tsa-ca.pem -attime "$at"
    openssl ts -reply -in SHA256SUMS.sig.tsr -text
"""


@dataclass(frozen=True)
class Pack:
    """A pack that was written, with the predicate of its Statement."""

    path: Path
    files: list[str]
    predicate: dict[str, Any]


def make(
    source: Path,
    out: Path,
    key: SigningKey,
    *,
    mapping: controls.ControlMapping | None = None,
    withhold: Sequence[str] | None = None,
    with_pdf: bool = True,
    tsa: str | None = None,
) -> Pack:
    """Writes the pack of a drill or run to ``out``. On `UsageError` or `EnvironmentFailure`, nothing is written."""
    check_arguments(out, tsa)

    mapping = mapping or controls.load()
    inputs = sources.collect(source, withhold=withhold)
    # The mapping of controls can name a person and a host too.
    if inputs.pseudonyms:
        owner = mapping.confirmed_by and "A compliance owner"
        origin = inputs.pseudonyms.text(mapping.origin)
        mapping = mapping.model_copy(
            update={"confirmed_by": owner, "origin": origin, "system_security_plan": None}
        )

    with sources.on_disk(inputs.records) as paths:
        drill = drill_report.load(paths)
        model = reports.load(paths)

    notes = [
        f"{name} is not in the evidence pack: {reason}." for name, reason in inputs.omitted.items()
    ]
    page = (
        drill_report.render(drill, mapping=mapping, notes=notes)
        if drill
        else run_page.render(model)
    )
    files = {**inputs.records, **inputs.attachments, "report.html": page.encode()}
    if with_pdf:
        files["report.pdf"] = pdf.render(page if drill else run_page.render_summary(model))

    files |= oscal_files(model, drill, mapping, files)

    predicate = {
        **_outcome(model, drill),
        "restores": [asdict(restore) for restore in model.restores],
        "records": [
            {"name": d.path.name, "head": d.head, "length": d.length} for d in model.digests
        ],
        "indexes": [pack_indexes.described(inputs.index)] if inputs.index else [],
        "omitted": inputs.omitted,
        "withheld": dict(inputs.pseudonyms.counts) if inputs.pseudonyms else None,
    }
    return sign_and_write(files, predicate, out, key, tsa)


def check_arguments(out: Path, tsa: str | None) -> None:
    """Raises `UsageError` if the archive exists, or if its name or the authority's URL is invalid."""
    if not out.name.endswith(".tar.gz") or not archive.safe_name(out.name.removesuffix(".tar.gz")):
        raise UsageError("a pack is named NAME.tar.gz", value=str(out))
    if out.exists():
        raise UsageError(
            "the pack already exists",
            value=str(out),
            remedy="remove it, or name another file with -o",
        )
    if tsa is not None:
        http_request.checked(tsa)


def oscal_files(
    model: ReportModel,
    drill: DrillResult | None,
    mapping: controls.ControlMapping,
    evidence: dict[str, bytes],
) -> dict[str, bytes]:
    """Returns the OSCAL documents, which cite the files in ``evidence``."""
    files = {}
    for name, document in oscal.documents(model, drill, mapping, archive.digests(evidence)).items():
        files[name] = json.dumps(document, indent=1, ensure_ascii=False).encode()
    return files


def sign_and_write(
    files: dict[str, bytes], predicate: dict[str, Any], out: Path, key: SigningKey, tsa: str | None
) -> Pack:
    """Adds the public key, the instructions and the signatures to ``files``, and writes the archive."""
    files[archive.PUBLIC_KEY] = key.public.pem
    command = key.public.openssl_command(archive.SIGNATURE, archive.SUMS)
    files["VERIFY.txt"] = _INSTRUCTIONS.format(
        verify=command, timestamp=_TIMESTAMP if tsa else ""
    ).encode()

    predicate = {
        **predicate,
        "timestamped": bool(tsa),
        "packedAt": clock.wall().isoformat(timespec="seconds"),
        "packedWith": f"pytest-k8sha {__version__}",
    }
    # Each of the next files covers those before it, so their order matters.
    digests = archive.digests(files)
    files[archive.ENVELOPE] = key.attest(digests, predicate)
    digests |= archive.digests({archive.ENVELOPE: files[archive.ENVELOPE]})
    files[archive.SUMS] = "".join(
        f"{digest}  {name}\n" for name, digest in sorted(digests.items())
    ).encode()
    files[archive.SIGNATURE] = key.sign(files[archive.SUMS])
    if tsa:
        files[archive.TIMESTAMP] = timestamp.request(tsa, files[archive.SIGNATURE])

    archive.write(files, out)
    return Pack(out, sorted(files), predicate)


def _outcome(model: ReportModel, drill: DrillResult | None) -> dict[str, Any]:
    """Returns the verdict and the summary of a run or drill, for the predicate of the Statement."""
    if drill is None:
        headline = labels.headline(model)
        summary = f"{headline.text}. {copies.notice(model)}".strip()
        return {
            "verdict": str(headline.tone),
            "summary": summary,
            "runs": [run.id for run in model.runs],
        }

    report = drill_report.DrillReport(drill)
    # Of a tabletop that was recorded afterwards, only the day is known.
    held = (
        drill.started.date()
        if drill.recorded_afterwards
        else rendering.when(drill.started.isoformat())
    )
    title = f"Drill {drill.plan.name} of {held}."
    return {
        "verdict": str(drill.verdict),
        "summary": " ".join([title, f"{report.headline}.", *report.warnings]),
        "drill": {
            "id": drill.id,
            "status": drill.end.status,
            "started": drill.started.isoformat(),
            **drill.plan.model_dump(
                mode="json", include={"name", "type", "service", "digest", "people"}
            ),
            "objectives": [
                objective.model_dump(mode="json") for objective in drill.objectives.values()
            ],
        },
    }

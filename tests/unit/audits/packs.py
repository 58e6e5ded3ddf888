"""Packs a period of the sample year, and reads its first page."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from pytest_k8sha.audits import archive, period_pack, period_summary
from pytest_k8sha.audits.signing import SigningKey
from pytest_k8sha.core.safety import record_line
from pytest_k8sha.core.safety.hash_chain import Line
from pytest_k8sha.drills import controls
from pytest_k8sha.drills.continuity import files
from pytest_k8sha.drills.continuity.period import Period
from tests.unit.year_sample import day_of


@dataclass
class FirstPage:
    """``text`` is the page without its markup. ``irregularities`` also has those that it only counts."""

    text: str
    irregularities: list[str]
    summary: period_summary.Summary

    @property
    def kinds(self) -> set[str]:
        return {entry.partition(":")[0] for entry in self.irregularities}


def write_key(folder: Path) -> None:
    """Writes a new signing key as ``key``, and its public key as ``pub``."""
    private = ed25519.Ed25519PrivateKey.generate().private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    (folder / "key").write_bytes(private)
    (folder / "pub").write_bytes(SigningKey(folder / "key").public.pem)


def first_page(folder: Path, period: str, key_folder: Path) -> FirstPage:
    """Packs everything below a folder."""
    opened = files.load([folder], required=False)
    summary = period_summary.load(Period.parse(period), opened, [folder], day_of("2026-01-15"))

    out = key_folder / "page.tar.gz"
    key = SigningKey(key_folder / "key")
    packed = period_pack.make(summary, out, key, mapping=controls.load(), with_pdf=False)
    page = archive.read(out)["report.html"].decode()
    out.unlink()

    section = page.partition("<body>")[2].partition("</section>")[0]
    text = " ".join(re.sub(r"<[^>]+>", "", section).split())
    return FirstPage(text, packed.predicate["irregularities"], summary)


def rewrite(path: Path, change: Callable[[list[Line]], object]) -> None:
    """Changes the lines of a hash chain, and computes their hashes again, so that the file itself verifies."""
    lines = [json.loads(text) for text in path.read_bytes().splitlines()]
    seq = lines[0]["seq"]
    prev = lines[0]["prev"]
    change(lines)

    content = b""
    for offset, line in enumerate(lines):
        text, prev = record_line.encode({**line, "seq": seq + offset, "prev": prev})
        content += text
    path.write_bytes(content)

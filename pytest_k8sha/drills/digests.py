"""Computes the digest of a drill's input file. A digest confirms a guessed password, so it must not cover a secret."""

from __future__ import annotations

import hashlib
import os
import re
from pathlib import Path

from pytest_k8sha.core import text_files
from pytest_k8sha.core.safety.redact import Redactor, is_credential
from pytest_k8sha.drills.continuity.drill_record import InputFile

CREDENTIALS = "credentials"
"""The purpose of a file that is known to hold secrets."""

MAX_SIZE = 1024**3
"""A larger file is not read, because it would delay the drill."""

_SEARCHED_SIZE = 4 * 1024 * 1024
"""A larger file, such as a backup, is not searched for secrets."""
_SECRET_NAME = re.compile(
    r"\.env(\..*)?|.*\.(env|key|pem|p12|pfx|kubeconfig)|kubeconfig|credentials|\.netrc|\.pgpass"
)


def describe(path: Path, name: str, purpose: str) -> InputFile:
    """Returns the entry of a file for the record, where it is called ``name``."""
    if _valid_text(name) != name:  # the file could not be found again by the name in the record
        return not_read(name, purpose)

    secret = InputFile(path=name, purpose=purpose, kind="secret")
    if purpose == CREDENTIALS or _SECRET_NAME.fullmatch(path.name.lower()):
        return secret

    try:
        # Reading a device or a pipe could block.
        if not path.is_file() or path.stat().st_size > MAX_SIZE:
            return not_read(name, purpose)

        text = _text(path)
        with path.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError:
        return not_read(name, purpose)

    # One YAML document at a time: otherwise a Secret would also mask the data of a ConfigMap in the same file.
    documents = re.split(r"(?m)^(?=---\s)", text)
    masked = "".join(map(Redactor().text, documents))
    if masked != text:
        digest = hashlib.sha256(masked.encode()).hexdigest()
        return InputFile(path=name, purpose=purpose, sha256=digest, kind="masked")

    if _may_be_bare_secret(path, text):
        return secret
    return InputFile(path=name, purpose=purpose, sha256=digest)


def is_credential_file(path: Path, text: str) -> bool:
    """Whether the name or the shape of a file suggests that it holds a credential."""
    return bool(_SECRET_NAME.fullmatch(path.name.lower())) or _may_be_bare_secret(path, text)


def not_read(name: str, purpose: str) -> InputFile:
    """Returns the entry of a file or folder that is too large, or that cannot be read."""
    return InputFile(path=_valid_text(name), purpose=purpose, kind="unreadable")


def _valid_text(name: str) -> str:
    """Escapes the bytes of a file name that are not UTF-8."""
    return os.fsencode(name).decode(errors="backslashreplace")


def _text(path: Path) -> str:
    """Returns the text in which to look for secrets."""
    if path.stat().st_size > _SEARCHED_SIZE:
        return ""

    return text_files.searchable(path.read_bytes())


def _may_be_bare_secret(path: Path, text: str) -> bool:
    """Returns whether a file may hold only a password or a token, without a key that says so."""
    if path.suffix.lower() in {".json", ".yaml", ".yml", ".sh", ".py"}:
        return False
    return is_credential(path.stem) or len(text.split()) == 1

"""Redacts free text from a cluster or manifest for use in a message. Snapshots keep the same parts of it.

Only what is known to be harmless is kept, because a password can look like anything.
"""

from __future__ import annotations

import re
from typing import Literal

from pytest_k8sha.core.safety import cluster_secrets
from pytest_k8sha.core.safety.messages import redact_message
from pytest_k8sha.core.safety.redact import MASK, Redactor
from pytest_k8sha.core.safety.urls import redact_path
from pytest_k8sha.core.safety.vocabulary import common_words
from pytest_k8sha.core.text import one_line

SENSITIVE = re.compile(
    r"passw|passphrase|pwd|secret|token|credential|(api|access|private|license).?key|(\b|_)(pass|pin|key|auth)$",
    re.IGNORECASE,
)
"""Matches the name of a flag, field or annotation whose value is never kept, however harmless it looks."""
# A boolean, a small number with an optional unit ("30s", "512Mi"), or the empty string.
HARMLESS = re.compile(
    r"(?i:true|false|enabled|disabled|yes|no|on|off)|-?\d{1,5}(\.\d{1,3})?(%|ms|[smhd]|[KMGT]i?)?|"
)
PLACEHOLDER = re.compile(r"redacted-[0-9a-f]{16}")
"""What a copy of a cluster has in place of a text that may be secret."""

PROGRAM = re.compile(r"[\w./-]{1,128}")

_AMOUNT = re.compile(
    r"(?i)-?\d{1,5}(\.\d{1,3})? ?([kmgt]i?b?|ms|sec|min)|(\d{1,3}\.){3}\d{1,3}([:/]\d{1,5})?"
)
"""An IPv4 address or range, or a quantity whose unit may be misspelt."""
_MAX_LENGTH = 2000


def redact_text(
    text: object, form: Literal["message", "value", "command", "path"] = "message"
) -> str:
    """Returns what a message may show of a text. The ``form`` of the text decides what that is:

    - ``command``, a list of arguments: the program.
    - ``path``: the part before the query, or the scheme, host and port of a URL.
    - ``value``, such as that of a setting or an annotation: a boolean, a small number, an address or one common word.
    - ``message``, from a status, an event or a log: ordinary words, amounts, error codes and the names of objects.
      In a test, it also loses the values of the cluster's Secrets.
    """
    if form == "command":
        program, *arguments = text if isinstance(text, list) and text else [""]
        if not PROGRAM.fullmatch(str(program)):
            return MASK
        return f"{program} {MASK}" if arguments else str(program)

    text = "" if text is None else str(text)
    if form == "path":
        return redact_path(text)
    if form == "value":
        return text if _is_harmless(text) else MASK

    text, secrets_masked = cluster_secrets.mask(text[:_MAX_LENGTH])
    return redact_message(" ".join(text.split()), secrets_masked=secrets_masked)


def mask_output(text: str) -> str:
    """Returns the start of what a test's own application wrote, on one line. Only its secrets are masked."""
    text, _ = cluster_secrets.mask(text[:_MAX_LENGTH])
    return one_line(Redactor().text(text))


def _is_harmless(text: str) -> bool:
    return (
        bool(HARMLESS.fullmatch(text) or _AMOUNT.fullmatch(text)) or text.lower() in common_words()
    )

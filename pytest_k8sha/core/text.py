"""Words counts, shortens texts and lists, and keeps foreign text inert in terminals, CI logs and spreadsheets."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from difflib import get_close_matches

from pytest_k8sha.core import commands

LISTED = 3
"""The number of names that a message lists by default."""

_CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")
"""Control characters except tab and newline, and the characters that reorder a line."""
_COMMAND = re.compile(r"^[^\S\n]*:(?=:.*::)|##(?=(?:vso|teamcity)?\[)", re.MULTILINE)
"""GitHub Actions runs ``::name::`` at the start of a line, even if indented, and ``##[name]`` anywhere in a line. Azure
Pipelines and TeamCity have a prefix of their own after ``##``."""


def printable(text: str) -> str:
    """The text with its lines, and without escape sequences and workflow commands."""
    return _COMMAND.sub(r"\g<0> ", _CONTROL.sub(" ", text.replace("\r\n", "\n")))


def one_line(text: object) -> str:
    """As `printable`, on one line: each run of white space becomes one space."""
    return printable(" ".join(_CONTROL.sub(" ", str(text)).split()))


def width_of(text: str) -> int:
    """Returns the columns that a text takes in a terminal. Wide characters, such as Chinese ones, take two."""
    from rich.cells import cell_len  # an unused plugin imports no library

    return cell_len(text)


def shorten(text: str, width: int, *, keep_end: bool = False) -> str:
    """Returns the text in at most ``width`` columns, with an ellipsis for what is left out.

    ``keep_end`` leaves out the middle, for values that differ at their end, such as generated names and digests. A
    command in backticks is never cut at its end, as `commands.truncate` explains.
    """
    from rich.cells import cell_len, split_text

    full_width = cell_len(text)
    if full_width <= width:
        return text

    end_width = (width - 1) // 2 if keep_end else 0
    # A wide character at a cut becomes a space.
    start, _ = split_text(text, width - 1 - end_width)
    start = commands.truncate(text, len(start.rstrip())).rstrip()
    end = split_text(text, full_width - end_width)[1].lstrip() if end_width else ""
    return f"{start}…{end}"


def listed(names: Sequence[object], limit: int = LISTED) -> str:
    """Joins the first ``limit`` names and counts the others: ``a, b, c and 2 more``."""
    shown = ", ".join(str(name) for name in names[:limit])
    if len(names) > limit:
        return f"{shown} and {len(names) - limit} more"
    return shown


def plural(count: int, singular: str, many: str = "") -> str:
    """Returns a count with its noun: ``1 check``, ``2 checks``. ``many`` is the plural if adding an s is wrong."""
    return f"{count:,} {noun_for(count, singular, many)}"


def noun_for(count: float, singular: str, many: str = "") -> str:
    """Like `plural`, without the count."""
    return singular if count == 1 else many or f"{singular}s"


def plural_of(kind: str) -> str:
    """The plural of a kind, in its own case: ``NetworkPolicies``, ``Ingresses``, ``Endpoints``."""
    if kind == "Endpoints":
        return kind
    if re.search("[^aeiou]y$", kind):
        return f"{kind[:-1]}ies"
    if not kind.endswith(("s", "x", "ch", "sh")):
        return f"{kind}s"
    return f"{kind}es"


def printable_json(document: str) -> str:
    """As `printable`, for a JSON document. It uses JSON's escapes, so the data stays the same."""
    document = _CONTROL.sub(lambda match: f"\\u{ord(match[0]):04x}", document)
    return re.sub(r"##(?=(?:vso|teamcity)?\[)", r"#\\u0023", document)


def csv_cell(value: object) -> object:
    """The value, with a leading apostrophe if a spreadsheet would evaluate it as a formula. Numbers stay numbers."""
    if not isinstance(value, str):
        return value
    text = one_line(value)
    is_formula = text.startswith(("=", "+", "-", "@")) and not re.fullmatch(
        r"[+-]?\d+(\.\d+)?", text
    )
    return f"'{text}" if is_formula else text


def nearest(name: str, candidates: Iterable[str]) -> str | None:
    """Returns the candidate that is most similar to ``name`` in any case, or None if none is close."""
    names = {candidate.lower(): candidate for candidate in candidates}
    matches = get_close_matches(name[:80].lower(), names, n=1)
    return names[matches[0]] if matches else None

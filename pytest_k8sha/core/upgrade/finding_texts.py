"""Maps the findings and exceptions of releases without cause codes onto today's codes and names.

Those releases identified a finding by the text of its subject and its cause. `finding_texts.toml` holds these texts, so
the mapping does not depend on the current wording. A stored text can lack a value that the code has, so it cannot be
converted. It is compared with each code instead.
"""

from __future__ import annotations

import re
import tomllib
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

TABLE = Path(__file__).with_suffix(".toml")
GRANT = re.compile(r'allowed by ((?:Cluster)?RoleBinding) "([^"]+)" of ((?:Cluster)?Role "[^"]+")')
"""The reason that the RBAC authorizer gives. It writes a RoleBinding as ``NAME/NAMESPACE``."""

_WORDS = re.compile(r"[^\s,;:+()\[\]'\"]+")
_OPEN_PORTS = re.compile(r" → [^,]+, ([^(]+) \(")


@cache
def _table() -> dict[str, dict[str, str]]:
    return tomllib.loads(TABLE.read_text("utf-8"))


@cache
def _subjects() -> list[tuple[re.Pattern[str], str]]:
    """Returns the pattern of each earlier subject, with the template of its current name."""
    return [(re.compile(pattern), name) for pattern, name in _table()["subjects"].items()]


@cache
def _causes() -> dict[str, re.Pattern[str]]:
    """Returns, by cause code, the pattern of the text that earlier releases wrote for it."""
    return {code: re.compile(pattern, re.DOTALL) for code, pattern in _table()["causes"].items()}


def names(stored: str) -> list[str]:
    """Returns a stored subject, followed by each name that a check may report for the same object now."""
    renamed = []
    for pattern, name in _subjects():
        match = pattern.fullmatch(stored)
        if match:
            renamed.append(match.expand(name))
    return list(dict.fromkeys([stored, *renamed]))


def has_code(name: str, cause: str, code: str) -> bool:
    """Whether a stored subject and cause describe the cause that ``code`` stands for.

    The stored text must have each value of the code too: ``missing-request:cpu,memory`` does not match a finding that
    named only ``cpu``.
    """
    return _describes(name, cause, code) or all(
        _describes(name, cause, part) for part in code.split(",")
    )


def _describes(name: str, cause: str, code: str) -> bool:
    """Whether a stored subject and cause match the table's pattern for one code."""
    text = f"{name}: {cause}"
    causes = _causes()
    kind, _, values = code.partition(":")
    # The table may have a pattern for each single value.
    keys = [f"{kind}:{value}" for value in values.split(",")]
    if all(key in causes for key in keys):
        return all(causes[key].search(text) for key in keys)

    # Otherwise the longest prefix of the code has the pattern, whose groups must hold the remaining values.
    key = code
    while key and key not in causes:
        key = key.rpartition(":")[0]

    values = code[len(key) + 1 :]
    return bool(key) and any(
        _has_values(match, values, len(name)) for match in causes[key].finditer(text)
    )


def _has_values(match: re.Match[str], values: str, subject_end: int) -> bool:
    """Whether the groups of a match hold the colon-separated values of a code, in order. A ``*`` in the subject stands
    for any value. The group named ``exact`` must hold the same words in the same order."""
    groups = [number for number, group in enumerate(match.groups(), 1) if group is not None]
    for number, value in zip(groups, values.split(":", len(groups) - 1), strict=False):
        stored = _WORDS.findall(match[number])
        current = _WORDS.findall(value)
        if number == match.re.groupindex.get("exact") and stored != current:
            return False

        is_in_subject = match.end(number) <= subject_end
        patterns = stored if is_in_subject else []
        for term in current:
            if term not in stored and not any(fnmatchcase(term, pattern) for pattern in patterns):
                return False
    return True


def access_code(name: str, cause: str) -> str:
    """Returns the cause code for the stored text of a finding about permissions or connections; otherwise empty."""
    text = f"{name}: {cause}"
    causes = _causes()
    match = causes["access-allowed"].search(text)
    if match:
        listed = match[1].replace(", ", ",").replace("; ", ";")
        if match[2]:
            return f"access-allowed:{listed}:{match[2]}"
        return f"access-allowed:{listed}"

    match = causes["permission-granted"].search(text)
    if match:
        return f"permission-granted:{match[1].replace(', ', ',')}"

    for kind in ("ingress-not-isolated", "ingress-from-all-namespaces"):
        match = causes[kind].search(text)
        if match:
            return f"{kind}:{','.join(_OPEN_PORTS.findall(match[1]))}"
    return ""


def without_count(code: str) -> tuple[str, int]:
    """Splits off the number of further resources, with which earlier releases ended a code after twelve of them."""
    listed, _, count = code.rpartition(":")
    return (listed, int(count)) if count.isdecimal() else (code, 0)


def first_rule(code: str) -> tuple[str, str]:
    """Splits ``public-binding:SUBJECT:VERBS:RESOURCES``, which has only the first rule of the role."""
    rest, _, resources = code.rpartition(":")
    subject, _, verbs = rest.rpartition(":")
    return subject, f"{verbs} {resources}"


def granted_by(cause: str) -> tuple[str, str]:
    """Returns the kind of binding and the role in the RBAC authorizer's reason, which the stored text quotes."""
    grant = GRANT.search(cause)
    return (grant[1], grant[3]) if grant else ("", "")


def is_known(name: str, cause: str) -> bool:
    """Whether the table has a code for a stored subject and cause. Entries that match any text do not count."""
    return any(
        pattern.search(f"{name}: {cause}") and not pattern.search("a: b")
        for pattern in _causes().values()
    )

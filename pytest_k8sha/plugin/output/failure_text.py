"""The text of a failed or inconclusive check in the terminal: subjects, rule, observation and remedy."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, printable

if TYPE_CHECKING:
    from _pytest._io import TerminalWriter

SHOWN = 20
"""The maximum number of subjects that are shown. The record holds all."""
WIDTH = 110
_LABEL = 9
"""The width of the column of labels."""


@dataclass(frozen=True)
class Crash:
    """The location and message of a failure, as pytest's short summary and JUnit file expect them."""

    path: str
    lineno: int
    message: str


class Body:
    """A readable failure. pytest prints it with `toterminal`; between processes it is sent as text."""

    def __init__(self, text: str, reprcrash: Crash) -> None:
        self.text = printable(text)
        self.reprcrash = reprcrash

    @classmethod
    def of(cls, data: Mapping[str, Any], text: str, location: tuple[str, int | None, str]) -> Body:
        """Returns the body for a result, given as its record line, with the text from `compose`.

        ``location`` is that of pytest's report, which leads to the code of the check.
        """
        path, index, _ = location
        line = (index or 0) + 1  # pytest counts from 0
        message = ": ".join(filter(None, [data["check"], one_line(data["reason"])]))
        return cls(text, Crash(path, line, message))

    @classmethod
    def plain(cls, nodeid: str, text: str) -> Body:
        """Returns the body of a failure that is not a verdict. The first line is the message."""
        return cls(text, Crash(nodeid.split("::")[0], 0, one_line(text.partition("\n")[0])))

    def __str__(self) -> str:
        return self.text

    def toterminal(self, tw: TerminalWriter) -> None:
        for number, line in enumerate(self.text.splitlines()):
            tw.line(line, bold=number == 0, red=number > 0 and line.startswith("✕ "))


def compose(
    data: Mapping[str, Any], traceback: str = "", printed: dict[str, str] | None = None
) -> str:
    """Returns the failure text for a result, given as its record line. A remedy is printed once: ``printed`` has the
    check and subject that each was first printed for, and may be shared by several results."""
    printed = {} if printed is None else printed
    lines = [f"{data['check']}  {data['title']}".strip()]
    facts = []
    if data["cluster"]:
        facts.append(f"cluster {data['cluster']}")
    if data.get("on_copy"):
        facts.append("on a copy")
    if data["severity"]:
        facts.append(f"severity {data['severity']}")
    lines += [": ".join(filter(None, [", ".join(facts), data["verdict"]])), ""]

    verdict = Verdict(data["verdict"])
    findings = [f for f in data["findings"] if f["verdict"] == verdict]
    total = max(len(findings), data["subjects"].get(str(verdict), 0))
    for finding in findings[:SHOWN]:
        lines += _finding(finding, data, printed)

    if total > SHOWN:
        lines += [f"… and {total - SHOWN} more; the record holds them", ""]
    if not findings:
        lines += [*_field("seen", data["reason"]), ""]
    if data["why"] and verdict is Verdict.FAILED:
        lines += _field("why", data["why"])
    if data["remedy"]:
        lines += _remedy(data["remedy"], data["check"], printed)
    if data["controls"]:
        lines += _field("controls", ", ".join(data["controls"]))
    if traceback:
        lines += ["", traceback]

    return printable("\n".join(lines).rstrip())


def _finding(
    finding: Mapping[str, str], data: Mapping[str, Any], printed: dict[str, str]
) -> Iterator[str]:
    """Yields the lines of one finding. Its rule and remedy are omitted if they are those of the check."""
    yield f"{'✕' if finding['verdict'] == Verdict.FAILED else '?'} {one_line(finding['subject'])}"
    yield from _field("seen", finding["seen"], "  ")
    if finding["rule"] and finding["rule"] != data["title"]:
        yield from _field("rule", finding["rule"], "  ")
    if finding["remedy"] and finding["remedy"] != data["remedy"]:
        yield from _remedy(
            finding["remedy"],
            f"{data['check']} {one_line(finding['subject'])}".strip(),
            printed,
            "  ",
        )

    yield ""


def _remedy(remedy: str, finding: str, printed: dict[str, str], indent: str = "") -> list[str]:
    """Returns the lines of a remedy, or a reference to the finding for which it was already printed."""
    text = f"as for {printed[remedy]}" if remedy in printed else remedy
    printed.setdefault(remedy, finding)
    return _field("remedy", text, indent)


def _field(label: str, text: str, indent: str = "") -> list[str]:
    """Returns a label and its text, wrapped with a hanging indent."""
    rest = indent + " " * _LABEL
    lines: list[str] = []
    for part in text.splitlines() or [""]:
        lines += textwrap.wrap(
            part, WIDTH, initial_indent=rest, subsequent_indent=rest, break_on_hyphens=False
        ) or [""]

    lines[0] = f"{indent}{label:<{_LABEL}}{lines[0][len(rest) :]}"
    return lines

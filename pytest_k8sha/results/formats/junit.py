"""Converts a pytest JUnit file to Markdown, for the summary page of a CI run."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural, shorten

if TYPE_CHECKING:
    from xml.etree.ElementTree import Element

SHOWN = 20
"""The maximum number of tests shown with their output."""
LONGEST = 20_000
"""The maximum bytes of one test's output. The end is kept, because pytest prints the error there."""
_LONGEST_LINE = 500
"""The maximum characters of a test's name or message."""
_DETAILS_BYTES = 600_000
"""Bytes of all texts together. GitHub drops the whole summary of a step that is larger than 1 MiB."""
_MARKDOWN = re.compile(r"[\\`*_\[\]~|$@]|:(?=//)|(?<=www)\.")
"""What starts a link, an image, emphasis, code or a formula in GitHub's Markdown."""

OUTCOMES = {"failure": Verdict.FAILED, "error": Verdict.FAILED, "skipped": Verdict.NOT_EVALUATED}


@dataclass(frozen=True)
class Case:
    """One test. ``message`` is a line, ``text`` all that pytest says about a failure."""

    name: str
    verdict: Verdict
    message: str = ""
    text: str = ""


def read(path: Path) -> list[Case]:
    """The tests of a file that `pytest --junitxml` wrote. Raises `FileProblems`."""
    return [_case(element) for element in _parse(path).iter("testcase")]


def has_finished(path: Path) -> bool:
    """Whether the run of a file has reached its last test. Raises `FileProblems`."""
    root = _parse(path)
    if root.find(".//property[@name='k8sha.finished'][@value='false']") is not None:
        return False
    return all(element.get("name") for element in root.iter("testcase"))


def _parse(path: Path) -> Element:
    try:
        return ET.fromstring(limits.read_bytes(path))  # noqa: S314 - expat expands no entity from outside
    except OSError as error:
        message = (
            f"cannot be read ({error.strerror}): "
            "pytest writes it with --junitxml, unless it is killed or ends before any test"
        )
        raise FileProblems([FileProblem(str(path), 0, "", message)]) from error
    except ET.ParseError as error:
        raise FileProblems(
            [FileProblem(str(path), error.position[0], "", f"is not XML: {error}")]
        ) from error


def _case(element: Element) -> Case:
    """Converts a ``testcase`` element. JUnit has no inconclusive outcome, so a property of the plugin tells it."""
    file = element.get("file")
    name = element.get("name", "")
    title = f"{file or element.get('classname', '')}::{name}"
    outcome = next((child for tag in OUTCOMES for child in element.iter(tag)), None)
    if outcome is None and not name:  # pytest names a test when it ends
        return Case("a test", Verdict.INCONCLUSIVE, "the run was interrupted during it")
    if outcome is None:
        return Case(title, Verdict.PASSED)

    verdict = OUTCOMES[outcome.tag]
    properties = {item.get("name"): item.get("value") for item in element.iter("property")}
    if verdict is Verdict.FAILED and properties.get("k8sha.verdict") == Verdict.INCONCLUSIVE:
        verdict = Verdict.INCONCLUSIVE

    return Case(title, verdict, " ".join(outcome.get("message", "").split()), outcome.text or "")


def markdown(cases: Iterable[Case], *, finished: bool = True, overview: str = "") -> str:
    """Returns the totals, the output of each failed or inconclusive test, and the reasons for skipped tests.
    An ``overview`` of the run comes first, and the tests are then folded."""
    cases = list(cases)
    open_cases = [case for case in cases if case.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}]
    title = headline(cases) if finished else _unfinished_headline(cases)
    lines = []
    shown = size = 0
    for case in sorted(open_cases, key=lambda case: case.verdict is Verdict.INCONCLUSIVE)[:SHOWN]:
        details = "\n".join(_details(case))
        size += len(details.encode())
        if size > _DETAILS_BYTES:
            break
        lines.append(details)
        shown += 1

    if open_cases[shown:]:
        lines += [f"{plural(len(open_cases) - shown, 'further test')} in the report.", ""]

    reasons = Counter(case.message for case in cases if case.verdict is Verdict.NOT_EVALUATED)
    for reason, count in reasons.most_common(SHOWN):
        text = _MARKDOWN.sub(r"\\\g<0>", _line(reason))
        lines.append(f"- {plural(count, 'test')} not run: {text}")

    body = "\n".join(lines).rstrip()
    if overview and body:
        body = f"<details><summary>Failed and skipped tests</summary>\n\n{body}\n\n</details>"

    blocks = filter(None, [f"### {title}\n", overview, body])
    return "\n".join(blocks).rstrip() + "\n"


def headline(cases: list[Case]) -> str:
    """Returns a one-line summary. It reports a pass only if tests ran and none failed or was inconclusive."""
    counts = Counter(case.verdict for case in cases)
    ran = len(cases) - counts[Verdict.NOT_EVALUATED]
    if not ran:
        return "No test ran"

    parts = []
    if counts[Verdict.FAILED]:
        parts.append(f"{counts[Verdict.FAILED]} of {plural(ran, 'test')} failed")
    if counts[Verdict.INCONCLUSIVE]:
        parts.append(f"{counts[Verdict.INCONCLUSIVE]} inconclusive")
    return ", ".join(parts) or f"{plural(ran, 'test')} passed"


def _unfinished_headline(cases: list[Case]) -> str:
    counts = Counter(case.verdict for case in cases)
    parts = [f"{plural(counts[Verdict.PASSED], 'test')} passed"]
    parts += [f"{counts[v]} {v}" for v in (Verdict.FAILED, Verdict.INCONCLUSIVE) if counts[v]]
    return f"The run did not finish: {', '.join(parts)}"


def _details(case: Case) -> Iterator[str]:
    """Yields a collapsed block with the output of a test. A long output keeps its end, from the start of a line."""
    text = case.text.strip()
    encoded = text.encode()
    if len(encoded) > LONGEST:
        end = encoded[-LONGEST:].decode(errors="ignore")
        text = f"…\n{end.partition(chr(10))[2] or end}"

    yield f"<details><summary><b>{_line(case.name)}</b> {case.verdict}: {_line(case.message)}</summary>"
    yield from ("", code_block(text), "", "</details>", "")


def code_block(text: str) -> str:
    """Returns a Markdown block that no text in it can end."""
    fence = "`" * max([3, *(len(ticks) + 1 for ticks in re.findall("`+", text))])
    return f"{fence}text\n{text}\n{fence}"


def _line(text: str) -> str:
    """Returns the text as one short line of HTML. An empty line would end the HTML block, and resume Markdown."""
    line = " ".join(text.split())
    return escape(shorten(line, _LONGEST_LINE))

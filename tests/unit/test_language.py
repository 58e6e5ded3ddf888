"""The public texts name their subject by its technical term: README, manual, check titles, help texts, lint rules."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from pytest_k8sha.rules.catalogue import Catalogue

ROOT = Path(__file__).parents[2]

HABITS = {
    r"\bwho(ever|mever)\b": "name the subject: 'a user who may create pods'",
    r"\bno ?body\b": "name the subject: 'no pod answers', 'no user may …'",
    r"\b(some|every)body\b": "name the subject: 'another user', 'every client', 'an administrator'",
    r"\bwhat (becomes|became|comes|came) of\b": "name the subject: 'the state of the volume', 'the job's result'",
    r"\b(is|are|was|were) told\b": "'is reported', 'is configured with' or 'is named'",
    r"\bthe (times?|course|film) of the trial\b": "'the time limit', 'the duration of the experiment'",
    r"(?:^|[.:] )Who(?:se)? (?:is|are|has|does|may|never)\b[^?]*$": "name the subject: 'A pod that is not ready …'",
}
"""Pattern → the remedy. They are looked for in prose, line by line; code is left out."""

KINDS = ("manual", "check titles", "options and commands", "lint rules")

MADE = {"checks.md", "matrix.md", "options.md", "chaos-lint.md", "lint-rules.md"}
"""Pages that `ci/docs` and `k8sha chaos rules` make from other texts."""


def prose(path: Path) -> list[str]:
    """The lines of a page without code spans and code blocks; help texts, which are blocks of ``text``, stay."""
    lines, language = [], ""
    for line in path.read_text().splitlines():
        if line.lstrip().startswith("```"):
            language = "" if language else line.strip().removeprefix("```") or "code"
        elif language in {"", "text"}:
            lines.append(f"{path.relative_to(ROOT)}: {re.sub(r'`[^`]*`', '``', line)}")
    return lines


def texts(kind: str) -> list[str]:
    """The lines of one kind of public text, each with its place."""
    docs = ROOT / "docs"
    match kind:
        case "manual":
            pages = [*ROOT.glob("*.md"), *(page for page in docs.rglob("*.md") if page.name not in MADE)]
            return [line for page in sorted(pages) for line in prose(page)]
        case "check titles":
            return [f"{spec.id}: {spec.title}" for spec in Catalogue.of([ROOT / "suites"]).checks.values()]
        case "options and commands":
            return prose(docs / "options.md")
        case _:
            return prose(docs / "chaos-lint.md")


@pytest.mark.parametrize("kind", KINDS)
def test_public_texts_name_their_subject(kind: str) -> None:
    """No sentence has one of the habits."""
    habits = [
        f"{line.strip()}\n    {match.group().strip()[:40]!r}: {remedy}"
        for line in texts(kind)
        for pattern, remedy in HABITS.items()
        if (match := re.search(pattern, line, re.IGNORECASE))
    ]
    if habits:
        pytest.fail("\n".join([f"the {kind} have sentences without a technical subject:", *habits]), pytrace=False)


def test_the_source_names_its_subjects() -> None:
    """Messages, docstrings and comments are free of the three worst habits; names such as k8sha-nobody may stay."""
    habit = re.compile(r"(?<![\w-])(whoever|nobody|what becomes of)(?![\w-])", re.IGNORECASE)
    files = [path for folder in ("pytest_k8sha", "suites") for path in (ROOT / folder).rglob("*.py")]
    files = [path for path in files if "_compat" not in path.parts]  # it lists the names of earlier releases
    assert {str(path): match[0] for path in files if (match := habit.search(path.read_text()))} == {}


def test_tests_name_their_subjects() -> None:
    """No test is called after a person without a name."""
    habit = re.compile(r"def (test_(?:\w+_)?(?:who|whoever|(?:no|some|every)body)(?:_\w+)?)\(")
    assert [name for path in (ROOT / "tests").rglob("*.py") for name in habit.findall(path.read_text())] == []

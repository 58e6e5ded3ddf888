"""Formats the answers for a terminal, a message and JSON."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.results.terminal.priorities import ESSENTIAL, EXPLANATION
from pytest_k8sha.results.terminal.screen import ScreenSection, cut, wrap

if TYPE_CHECKING:
    from pytest_k8sha.results.answers.model import RunAnswer, RunAnswers, RunQuestion

NOTHING_BROKEN = "Nothing that was checked is broken now."
ROWS = 3
"""The most rows of one answer."""


def lines(answers: RunAnswers) -> list[str]:
    """Returns one line for each answer."""
    return [cut(_sentence(q, answer), ROWS, answer.remark) for q, answer in answers.items()]


def sections(answers: RunAnswers) -> list[ScreenSection]:
    """Returns each answer in one row, and wrapped for a screen that has room."""
    parts = []
    for question, answer in answers.items():
        sentence = _sentence(question, answer)
        short = cut(sentence, 1, answer.remark)
        first, *rest = wrap(sentence, "    ", limit=ROWS, suffix=answer.remark)
        parts.append(ScreenSection([(ESSENTIAL, [short]), (EXPLANATION, [first.lstrip(), *rest])]))
    return parts


def as_json(answers: RunAnswers) -> dict[str, dict[str, Any]]:
    data = {}
    for question, answer in answers.items():
        data[question.name.lower()] = {
            "question": str(question),
            "answer": str(answer.short),
            "fact": answer.fact,
            "basis": str(answer.basis),
            "accepted": answer.is_accepted,
        }
    return data


def _sentence(question: RunQuestion, answer: RunAnswer) -> str:
    return f"{question} {answer.short.upper()}: {answer.fact}"

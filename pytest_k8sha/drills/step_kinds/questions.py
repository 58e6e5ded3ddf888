"""Implements the manual step: a question that is answered live, or in the file of a tabletop that was already held."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.checkpoint import ManualAnswer, Question, is_same_answer
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.continuity.drill_record import DrillFinding

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.drills.spec import DrillStep, Manual

_HOW_TO_ANSWER = "k8sha drill answer TEXT --name NAME [--finding TEXT OWNER DUE]"


def ask(context: Context, step: DrillStep, prompt: Manual, step_id: str) -> StepOutcome:
    """Asks a person, and waits for `k8sha drill answer`."""
    person = context.drill.spec.people.in_role(prompt.by)
    question = Question(step=step_id, text=prompt.question, person=person, expect=prompt.expect)
    context.checkpoint.ask(question)
    context.recorder.say(f"question {step_id}: {prompt.question} ({_HOW_TO_ANSWER})")
    try:
        answer = context.wait(lambda: context.checkpoint.answer_to(question), step.timeout)
    finally:
        context.checkpoint.withdraw(question)

    if answer is None:
        return StepOutcome(f"no answer within {text_of(step.timeout)}", Verdict.INCONCLUSIVE)

    return _outcome(prompt, answer, step_id, context.recorder.wall())


def from_file(context: Context, prompt: Manual, step_id: str) -> StepOutcome:
    """Returns the outcome of an answer from the drill file. When it was given is unknown."""
    name = context.drill.spec.people.in_role(prompt.by) or prompt.answered_by
    answer = ManualAnswer(text=prompt.answer.strip(), name=name.strip(), findings=prompt.findings)
    return _outcome(prompt, answer, step_id, None)


def _outcome(
    prompt: Manual, answer: ManualAnswer, step_id: str, time: datetime | None
) -> StepOutcome:
    findings = tuple(
        DrillFinding(subject=finding.text, step=step_id, **finding.model_dump())
        for finding in answer.findings
    )
    fields = {
        "answer": answer.text,
        "answered_by": answer.name,
        "answered_at": time,
        "findings": findings,
    }
    if prompt.expect and not is_same_answer(answer.text, prompt.expect):
        return StepOutcome(f"the answer is not {prompt.expect!r}", Verdict.FAILED, fields=fields)

    return StepOutcome("answered", fields=fields)

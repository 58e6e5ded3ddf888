"""Validates the date and the answers of a tabletop that is recorded afterwards."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.core import clock
from pytest_k8sha.core.safety.written_credentials import mask_prose
from pytest_k8sha.drills.continuity.drill_record import same_person
from pytest_k8sha.drills.spec import DrillSpec, Held, Location, Manual, walk

_Errors = Iterator[tuple[Location, str]]


def errors(spec: DrillSpec, *, steps_are_valid: bool) -> _Errors:
    """Yields each error with its location in the file."""
    if spec.held:
        today = clock.wall().astimezone().date()
        if spec.held.date > today:
            yield (
                ("held", "date"),
                f"{spec.held.date} is in the future; give the day on which the tabletop was held",
            )
        # An invalid step has been replaced with a placeholder, which is no question.
        if steps_are_valid and not spec.is_discussion:
            message = (
                "a drill that runs or measures something cannot be recorded afterwards; remove `held`, or use "
                "`type: tabletop` with only manual `steps`, and no clusters, probe, ledger, setup, steady state "
                "or rollback"
            )
            yield ("held",), message

    for location, step in walk(spec):
        manual = step.manual
        if manual and spec.held:
            yield from _answer_errors(spec, spec.held, manual, (*location, "manual"))
            yield from _credential_errors(manual, (*location, "manual"))
        elif manual and (manual.answer or manual.answered_by or manual.findings):
            message = (
                "only a tabletop that was already held has answers in its file; add `held: {date: YYYY-MM-DD}`, "
                "or remove `answer`, `answered_by` and `findings`"
            )
            yield (*location, "manual"), message


def _answer_errors(spec: DrillSpec, held: Held, manual: Manual, location: Location) -> _Errors:
    if not manual.answer.strip():
        message = "is required with `held`; if the question was skipped, remove the step and name it in `exclusions`"
        yield (*location, "answer"), message

    person = spec.people.in_role(manual.by)
    name = manual.answered_by.strip()
    if not (person or name):
        yield (*location, "answered_by"), "is required with `held`; name the person who answered"
    elif person and name and not same_person(person, name):
        message = f"{name!r} is not the {manual.by}, {person!r}; correct the name, or remove `by`"
        yield (*location, "answered_by"), message

    for index, finding in enumerate(manual.findings):
        if finding.due < held.date:
            message = f"{finding.due} is before the tabletop; give {held.date} or a later day"
            yield (*location, "findings", index, "due"), message


def _credential_errors(manual: Manual, location: Location) -> _Errors:
    """Masking the answer would not be enough: the evidence also has the file and its digest."""
    texts: dict[Location, str] = {("answer",): manual.answer}
    for index, finding in enumerate(manual.findings):
        texts["findings", index, "text"] = finding.text

    for field, text in texts.items():
        masked = mask_prose(text, manual.question)
        if masked != text:
            message = f"seems to have a credential, and the record is permanent; reword it, or write {masked!r}"
            yield (*location, *field), message

"""The state file of a running drill: enough to recover it after a kill, and its unanswered questions."""

from __future__ import annotations

import os
import shutil
import string
import unicodedata
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from pydantic import BaseModel

from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.plan_file import parse_date
from pytest_k8sha.core.runtime import file_locks
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety.written_credentials import mask_prose
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.drills.continuity.drill_record import same_person
from pytest_k8sha.drills.spec import RaisedFinding

_QUOTES = "\"'\u2018\u2019\u201c\u201d"
_FINAL_PUNCTUATION = ".,;:!\u3002"


class Question(BaseModel):
    """An open manual step. ``person`` is the only one who may answer, where the step names a role."""

    step: str
    text: str
    person: str = ""
    expect: str = ""


class ManualAnswer(BaseModel):
    """The answer to a `Question`."""

    text: str
    name: str
    findings: list[RaisedFinding] = []


def parse_finding(text: str, owner: str, due: str) -> RaisedFinding:
    """Returns a finding that a person typed during a drill. Raises `UsageError` if a part is empty or invalid."""
    if not text.strip() or not owner.strip():
        raise UsageError(
            "a finding needs a text and an owner", remedy="give --finding TEXT OWNER DUE"
        )

    try:
        day = parse_date(due)
    except ValueError as error:
        raise UsageError(f"the due date of the finding: {error}") from None

    today = clock.wall().astimezone().date()
    if day < today:
        raise UsageError(
            "the due date of the finding has passed",
            value=due,
            remedy=f"give {today} or a later day",
        )

    return RaisedFinding(text=text, owner=owner, due=day)


class Checkpoint(BaseModel):
    """``out`` is the folder of the record, ``run`` that of the journal; ``rollbacks`` are the ids of the started steps
    whose rollback has not run; ``overrides`` are the clusters as they were specified, as JSON by name."""

    id: str
    name: str
    file: Path
    out: Path
    run: Path
    owner: ProcessId
    overrides: dict[str, str] = {}
    rollbacks: list[str] = []
    _file_lock: int | None = None

    @classmethod
    def all(cls) -> list[Checkpoint]:
        """Returns the checkpoints of running and killed drills, oldest first."""
        checkpoints = []
        for path in sorted(_root().glob("*/checkpoint.json")):
            with suppress(FileNotFoundError):  # the drill has just ended
                checkpoints.append(cls.model_validate_json(path.read_bytes()))
        return checkpoints

    @classmethod
    def of(cls, file: Path) -> Checkpoint | None:
        """Returns the checkpoint of a running or killed run of this drill file, if there is one."""
        return next((checkpoint for checkpoint in cls.all() if checkpoint.file == file), None)

    @property
    def folder(self) -> Path:
        return _root() / self.id

    @property
    def is_running(self) -> bool:
        """Whether the drill's process is alive, in this container or another."""
        return self.owner.alive or file_locks.is_held(self.folder / "lock")

    @property
    def source(self) -> Path:
        """A copy of the drill file as it was at the start."""
        return self.folder / "drill.yaml"

    def save(self, source: bytes | None = None) -> None:
        """Writes the checkpoint to disk, and ``source`` as the copy of the drill file."""
        try:
            self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            if self._file_lock is None and self.owner == ProcessId.own():
                self._file_lock = file_locks.hold(self.folder / "lock")
            if source is not None:
                files.write(self.source, source, durable=True)
            files.write(self.folder / "checkpoint.json", self.model_dump_json(), durable=True)
        except OSError as error:
            raise EnvironmentFailure(
                f"{self.folder} cannot be written: {error.strerror}"
            ) from error

    def delete(self) -> None:
        (self.folder / "checkpoint.json").unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)
        if self._file_lock is not None:
            os.close(self._file_lock)
            self._file_lock = None

    def ask(self, question: Question) -> None:
        """Stores a question for `k8sha drill answer`, and removes any earlier answer to it."""
        self.withdraw(question)
        files.write(self.folder / f"{question.step}.question", question.model_dump_json())

    def withdraw(self, question: Question) -> None:
        """Removes a question and its answer."""
        for suffix in ("question", "answer"):
            (self.folder / f"{question.step}.{suffix}").unlink(missing_ok=True)

    def questions(self) -> list[Question]:
        """Returns the unanswered questions."""
        questions = []
        for path in sorted(self.folder.glob("*.question")):
            with suppress(FileNotFoundError):  # it has just been answered
                if not path.with_suffix(".answer").exists():
                    questions.append(Question.model_validate_json(path.read_bytes()))
        return questions

    def answer(
        self, question: Question, text: str, name: str, findings: Iterable[RaisedFinding] = ()
    ) -> None:
        """Stores an answer with its credentials masked. Raises `UsageError` if it is empty, or from the wrong
        person."""
        if not text.strip() or not name.strip():
            raise UsageError("an answer needs a text and a name")
        if question.person and not same_person(name, question.person):
            problem = f"step {question.step} must be answered by another person"
            raise UsageError(problem, value=name, allowed=[question.person])

        # The expected answer is in the drill file anyway, and masking it would fail the step.
        text = text.strip()
        if not is_same_answer(text, question.expect):
            text = mask_prose(text, question.text)

        masked_findings = [
            finding.model_copy(update={"text": mask_prose(finding.text, question.text)})
            for finding in findings
        ]
        answer = ManualAnswer(
            text=text, name=question.person or name.strip(), findings=masked_findings
        )
        files.write(self.folder / f"{question.step}.answer", answer.model_dump_json())

    def answer_to(self, question: Question) -> ManualAnswer | None:
        path = self.folder / f"{question.step}.answer"
        if not path.exists():
            return None
        return ManualAnswer.model_validate_json(path.read_bytes())


def is_same_answer(answer: str, expected: str) -> bool:
    """Whether two answers are equal apart from case, spacing, full-width forms, quotes and final punctuation.

    A question mark counts, because "Yes?" is no confirmation.
    """

    def words(text: str) -> list[str]:
        plain = unicodedata.normalize("NFKC", text).casefold()
        bare = plain.lstrip(_QUOTES + " ").rstrip(_QUOTES + _FINAL_PUNCTUATION + string.whitespace)
        return (bare or plain).split()

    return words(answer) == words(expected)


def _root() -> Path:
    return Settings.from_environment().state / "drills"

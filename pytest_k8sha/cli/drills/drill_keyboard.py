"""Reads answers and findings from the terminal while the live view of a drill is shown."""

from __future__ import annotations

import codecs
import os
import re
import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import descriptors
from pytest_k8sha.drills.checkpoint import parse_finding
from pytest_k8sha.experiments.probes.polling import Poller

if TYPE_CHECKING:
    from pytest_k8sha.drills.checkpoint import Checkpoint, Question
    from pytest_k8sha.drills.runner import Runner
    from pytest_k8sha.drills.spec import RaisedFinding

_ESCAPE_SEQUENCE = re.compile(r"\x1b[\[O][0-9;]*.")
"""What a terminal sends for keys such as the arrows."""


class AnswerForm:
    """The input for one question: any findings, each with its owner and date, then the answer and a name."""

    def __init__(self, checkpoint: Checkpoint, question: Question) -> None:
        self.question = question
        self._checkpoint = checkpoint
        self._findings: list[RaisedFinding] = []
        self._finding_text = ""
        self._owner = ""
        self.answer = ""
        self.line = ""
        self.error = ""

    def press(self, key: str) -> None:
        """Edits the current line with one key. Enter completes the line, and Tab makes it a finding."""
        if key in {"\x7f", "\b"}:  # backspace
            self.line = self.line[:-1]
        elif key == "\t" and not (self.answer or self._finding_text):
            self._finding_text = self._take_line()
        elif key in {"\r", "\n"}:
            try:
                self._enter(self._take_line())
            except UsageError as error:
                self.error = str(error)
        elif key.isprintable():
            self.line += key

    def _take_line(self) -> str:
        line = self.line.strip()
        self.line = ""
        self.error = ""
        return line

    def _enter(self, line: str) -> None:
        if self._finding_text:
            self._continue_finding(line)
        elif not self.answer:
            self.answer = line or "; ".join(finding.text for finding in self._findings)
        else:
            self._checkpoint.answer(self.question, self.answer, line, self._findings)

    def _continue_finding(self, line: str) -> None:
        if self._owner:
            self._findings.append(parse_finding(self._finding_text, self._owner, line))
            self._finding_text = ""
            self._owner = ""
        elif line:
            self._owner = line
        else:  # Tab was pressed by mistake
            self.line = self._finding_text
            self._finding_text = ""

    def text(self) -> str:
        """Returns what has been entered, the prompt, and a hint or the reason why the last line was refused."""
        hint = ""
        if self._owner:
            label = f"finding: {self._finding_text}\nowner: {self._owner}\ndue (YYYY-MM-DD)"
        elif self._finding_text:
            label = f"finding: {self._finding_text}\nowner"
            hint = "An empty line goes back to the answer."
        elif self.answer:
            label = f"{self.answer}\nyour name"
        else:
            label = "answer"
            hint = "Enter completes the answer. Tab makes this line a finding."

        lines = [f"finding: {item.text} ({item.owner}, due {item.due})" for item in self._findings]
        lines += [f"{label}> {self.line}█", self.error or hint]
        return "\n".join(lines).rstrip()


class Keyboard(Poller):
    """Passes the keys to the form of the first open question."""

    def __init__(self, runner: Runner) -> None:
        super().__init__("keyboard")
        self._runner = runner
        self._decoder = codecs.getincrementaldecoder("utf-8")("ignore")
        self.form: AnswerForm | None = None

    def look(self) -> float:
        """Handles the keys typed since the last call, and returns the seconds until the next call."""
        with suppress(OSError):  # the terminal may be gone
            ready = descriptors.readable([sys.stdin], 0)
            typed = os.read(sys.stdin.fileno(), 4096) if ready else b""
            keys = _ESCAPE_SEQUENCE.sub("", self._decoder.decode(typed))
            for key in keys:
                self._press(key)
            if not keys:
                self._press("")  # the question may have changed
        return 0.05

    def _press(self, key: str) -> None:
        context = self._runner.context
        questions = context.checkpoint.questions() if context else []
        if not (context and questions):
            self.form = None
            return

        # Discard input that was typed for another question.
        if self.form is None or self.form.question != questions[0]:
            self.form = AnswerForm(context.checkpoint, questions[0])
        self.form.press(key)

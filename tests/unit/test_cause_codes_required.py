"""Every failed finding of the bundled checks has a cause code."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parents[2]
CAN_FAIL = re.compile(r"\.(?:that|failed)\(|\b(?:expect_denied|refused)\(")
CODE = re.compile(r"[a-z0-9]+(?:-[a-z0-9]+)*(?::.+)?")
JUDGE = re.compile(r"^(?:Finding|scoped|owner)$|judge")


def can_fail(call: ast.Call) -> bool:
    """Whether a call may report a failed finding."""
    if not isinstance(call.func, ast.Attribute):
        name = getattr(call.func, "id", "")
        return name == "expect_denied" or (name == "refused" and len(call.args) > 3)

    # Lint rules and the like also have `failed`, but cannot be called without a code.
    if call.func.attr == "failed":
        return bool(JUDGE.search(ast.unparse(call.func.value)))
    return call.func.attr == "that"


def problems(source: str) -> Iterator[str]:
    for call in ast.walk(ast.parse(source)):
        if isinstance(call, ast.Call) and can_fail(call):
            codes = [keyword.value for keyword in call.keywords if keyword.arg == "code"]
            if not codes:
                yield f"{call.lineno}: pass code=, see docs/writing-checks.md"
            elif isinstance(codes[0], ast.Constant) and not CODE.fullmatch(str(codes[0].value)):
                yield f"{call.lineno}: write the code {codes[0].value!r} in kebab-case"


def test_every_call_that_can_fail_passes_a_code() -> None:
    """Without one, rewording the message would make the finding new and end its exceptions."""
    paths = [
        path
        for folder in ("pytest_k8sha", "suites")
        for path in sorted((ROOT / folder).rglob("*.py"))
    ]
    sources = {path.relative_to(ROOT): path.read_text("utf-8") for path in paths}
    checked = {
        path: text
        for path, text in sources.items()
        if "lint" not in path.parts and CAN_FAIL.search(text)
    }
    del checked[Path("pytest_k8sha/core/verdicts/judge.py")]  # it passes on the code of its caller
    assert [
        f"{path}:{problem}" for path, text in checked.items() for problem in problems(text)
    ] == []


def test_a_missing_or_malformed_code_is_reported() -> None:
    """The first three calls can fail; the others cannot, or have a code."""
    calls = ["judge.failed(s)", "Finding.failed(s, t)", "judge.that(a, s, code='No replica')"]
    calls += [
        "Finding.skipped(s, t)",
        "Finding.passed(s)",
        "judge.failed(s, code='missing-request:cpu')",
    ]
    assert [problem.partition(":")[0] for problem in problems("\n".join(calls))] == ["1", "2", "3"]

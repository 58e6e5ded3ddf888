"""Variables, parameters, functions and classes are called by what they hold or do."""

from __future__ import annotations

import ast
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

PACKAGE = Path(__file__).parents[2] / "pytest_k8sha"

FILLERS = frozenset(
    [
        "found",
        "one",
        "told",
        "said",
        "seen",
        "known",
        "given",
        "wanted",
        "asked",
        "made",
        "taken",
        "gone",
        "held",
        "heard",
        "meant",
        "named",
        "what",
        "who",
        "whom",
        "here",
        "there",
        "then",
        "more",
        "others",
        "both",
        "same",
        "own",
        "way",
        "ways",
        "place",
        "places",
        "word",
        "words",
        "thing",
        "things",
        "came",
        "went",
        "wrong",
        "whole",
    ]
)
"""Names that fit anything. pytest, pluggy and urllib3 have less than one such name in a hundred."""

LIMITS = {
    "_compat": 3,
    "cli": 4,
    "clusters": 39,
    "core": 21,
    "disaster_recovery": 33,
    "faults": 26,
    "plugin": 5,
    "reports": 15,
    "rules": 38,
    "suites": 35,
    "systems": 22,
}
"""So many are left in each package: public parameters, fields and functions. A limit is only ever lowered."""


def bound(tree: ast.Module) -> Iterator[tuple[str, int]]:
    """Each name that a module binds, with its line."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id, node.lineno
        elif isinstance(node, ast.arg):
            yield node.arg, node.lineno
        elif isinstance(node, ast.FunctionDef | ast.ClassDef):
            yield node.name, node.lineno


def test_no_package_gets_more_names_that_say_nothing() -> None:
    """No package binds more filler names than its limit allows."""
    places = defaultdict(list)
    for path in PACKAGE.rglob("*.py"):
        relative = path.relative_to(PACKAGE)
        if relative.parts[0] != "_data":
            package = relative.parts[0] if len(relative.parts) > 1 else "."
            names = bound(ast.parse(path.read_text()))
            places[package] += [f"{relative}:{line}: {name}" for name, line in names if name.strip("_") in FILLERS]
    over = {name: sorted(lines) for name, lines in places.items() if len(lines) > LIMITS.get(name, 0)}
    assert not over, "\n".join(
        f"{name}: {len(lines)} filler names, and {LIMITS.get(name, 0)} are allowed; say what they hold:\n  "
        + "\n  ".join(lines)
        for name, lines in over.items()
    )


def test_no_field_hides_a_name_that_its_class_needs_in_an_annotation() -> None:
    """pydantic reads annotations late, and then finds the field's default instead of the function or type."""
    hidden = []
    for path in PACKAGE.rglob("*.py"):
        text = path.read_text()
        for node in ast.walk(ast.parse(text)) if "pydantic" in text else ():
            fields = [f for f in node.body if isinstance(f, ast.AnnAssign)] if isinstance(node, ast.ClassDef) else []
            used = {name.id for field in fields for name in ast.walk(field.annotation) if isinstance(name, ast.Name)}
            hidden += [f"{path}:{field.lineno}" for field in fields if field.value and field.target.id in used]
    assert hidden == []

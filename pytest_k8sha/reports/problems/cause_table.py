"""Reads the table of causes: the files in ``causes/``, and ``causes.toml`` of each system."""

from __future__ import annotations

import logging
import re
import tomllib
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import systems
from pytest_k8sha.reports import legacy_findings
from pytest_k8sha.reports.problems.model import Consequence

if TYPE_CHECKING:
    from pytest_k8sha.core.registry import System
    from pytest_k8sha.reports.findings import Offender

FALLBACK_PREFIX = "failed-"
"""Starts the names of causes that are in no file."""

_NAME = re.compile(rf"(?![0-9a-f]{{8}}$|[a-z]{{3}}-[a-z]{{3}}-\d{{3}}$|{FALLBACK_PREFIX})[a-z][a-z0-9-]*")
"""Commands take the name of a cause, the id of a problem and the id of a check in the same argument."""


def _consequence(value: object) -> Consequence:
    names = {consequence.name.lower(): consequence for consequence in Consequence}
    if isinstance(value, Consequence):
        return value
    if not isinstance(value, str) or value not in names:
        raise ValueError(f"{value!r} is not one of {', '.join(names)}")
    return names[value]


_Title = Annotated[str, Field(pattern=r"\{object\}")]


class Cause(BaseModel):
    """One table of a file of causes. docs/writing-checks.md describes the keys."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: str
    consequence: Annotated[Consequence, BeforeValidator(_consequence)]
    title: _Title
    checks: tuple[Annotated[str, Field(pattern=r"^\S+( \S.*)?$")], ...] = ()
    object: Literal["subject", "namespace", "binding", "cluster"] = "subject"
    remedy: str = ""
    parts: bool = False
    cluster_wide: bool = False
    absorbs: tuple[str, ...] = ()
    only_if: dict[str, str] = {}
    title_with: dict[str, _Title] = {}
    only_if_field: dict[str, str] = {}


@dataclass
class CauseTable:
    """The causes by name, in the order of their files."""

    causes: dict[str, Cause] = field(default_factory=dict)
    rows: dict[str, dict[str, tuple[Cause, int]]] = field(default_factory=dict)
    """For each check and cause code: the cause, and the row's position in its ``checks``. The empty code stands for
    all codes without a row of their own."""

    def add(self, path: Path) -> None:
        """Adds the causes of a file. Raises `UsageError`, and adds nothing, if it is invalid."""
        causes = _read(path)
        claimed_rows = {f"{check} {code}".strip() for check, codes in self.rows.items() for code in codes}
        errors = []
        for cause in causes.values():
            if cause.name in self.causes:
                errors.append(f"{cause.name}: another file has a cause of this name")
            for row in cause.checks:
                if row in claimed_rows:
                    errors.append(f"{cause.name}.checks: {row} already has a cause")
                claimed_rows.add(row)
            unknown = [name for name in cause.absorbs if name not in causes and name not in self.causes]
            errors += [f"{cause.name}.absorbs: there is no cause {name}" for name in unknown]
            symptoms = (*cause.only_if, *cause.only_if_field, *cause.title_with)
            unabsorbed = [name for name in symptoms if name not in cause.absorbs]
            errors += [f"{cause.name}: {name} is not in absorbs" for name in unabsorbed]
        if errors:
            raise _invalid(path, errors)
        self.causes |= causes
        for cause in causes.values():
            for position, row in enumerate(cause.checks):
                check, _, code = row.partition(" ")
                self.rows.setdefault(check, {})[code] = cause, position

    def find(self, finding: Offender) -> tuple[Cause, int] | None:
        """Returns the most specific row for a finding. One from a release without codes is matched by its text."""
        rows, code = self.rows.get(finding.check, {}), finding.code
        if not code:
            code = next((c for c in rows if c and legacy_findings.has_code(finding.subject, finding.cause, c)), "")
        while code and code not in rows:
            code = code.rpartition(":")[0]
        return rows.get(code)


def _read(path: Path) -> dict[str, Cause]:
    try:
        tables = tomllib.loads(path.read_text("utf-8"))
    except (OSError, ValueError) as error:
        raise _invalid(path, [str(error)]) from None
    causes, errors = {}, []
    for name, table in tables.items():
        if not _NAME.fullmatch(name):
            errors.append(
                f"{name}: a name has only lower-case letters, digits and hyphens, does not start with "
                f"{FALLBACK_PREFIX}, and does not look like the id of a check or a problem"
            )
        try:
            causes[name] = Cause.model_validate({**table, "name": name} if isinstance(table, dict) else table)
        except ValidationError as error:
            errors += [f"{'.'.join(map(str, (name, *item['loc'])))}: {item['msg']}" for item in error.errors()]
    if errors:
        raise _invalid(path, errors)
    return causes


def _invalid(path: Path, errors: list[str]) -> UsageError:
    return UsageError(
        f"{path} is not a valid file of causes: {'; '.join(errors)}",
        remedy="correct the file, or upgrade the package that provides it",
    )


def cause_table() -> CauseTable:
    """Returns the causes of the core and of all installed systems.

    An invalid file of a third-party system is logged and ignored: it must not cost a finished run its report.
    """
    return _cause_table(systems())


@cache
def _cause_table(installed: tuple[System, ...]) -> CauseTable:
    table = CauseTable()
    for path in sorted(Path(__file__).with_name("causes").glob("*.toml")):
        table.add(path)
    for system in sorted(installed, key=lambda system: not system.built_in):
        path = Path(import_module(system.package).__path__[0], "causes.toml")
        try:
            if path.exists():
                table.add(path)
        except UsageError as error:
            if system.built_in:
                raise
            logging.getLogger(__name__).warning("k8sha ignores the causes of the system %s: %s", system.name, error)
    return table

"""The table of causes: those that checks declare, ``shared_causes.toml``, and ``causes.toml`` of other systems.

A row assigns findings to a cause. It is the id of a check, optionally followed by a cause code. The most specific
row wins: a finding with the code ``a:b`` takes the row ``CHECK a:b``, else ``CHECK a``, else ``CHECK``.
"""

from __future__ import annotations

import logging
import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple, get_type_hints

from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.catalogue.declaration import Cause as Declared
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.catalogue.system_checks import CHECKS
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.model import Purpose
from pytest_k8sha.core.registry import System, has_third_party_systems, systems
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.results import searches
from pytest_k8sha.results.fields import INVALID, one_of, reader
from pytest_k8sha.results.problems.model import Consequence

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender

SHARED = Path(__file__).with_name("shared_causes.toml")
_REMEDY = "correct the cause, or upgrade the package that provides it"

FALLBACK_PREFIX = "failed-"
"""Starts the names of causes that are not declared."""

_NAME = re.compile(
    rf"(?![0-9a-f]{{8}}$|[a-z]{{3}}-[a-z]{{3}}-\d{{3}}$|{FALLBACK_PREFIX})[a-z][a-z0-9-]*"
)
"""Commands take the name of a cause, the id of a problem and the id of a check in the same argument."""


def _matching(pattern: str, expected: str, value: object) -> str:
    """Returns a text that matches the pattern. Otherwise raises `ValueError`, which says what was expected."""
    if not isinstance(value, str) or not re.search(pattern, value):
        raise ValueError(f"{value!r} is not {expected}")
    return value


_Title = Annotated[str, partial(_matching, r"\{object\}", "a text with {object}")]
_Row = Annotated[
    str, partial(_matching, r"^\S+( \S.*)?\Z", "a check id with an optional cause code")
]


class Cause(NamedTuple):
    """A cause with all its checks. docs/api.md shows the docstrings of the keys that only a file of causes has."""

    name: str
    consequence: Annotated[
        Consequence, partial(one_of, {kind.name.lower(): kind for kind in Consequence})
    ]
    title: _Title
    checks: tuple[_Row, ...] = ()
    """Rows of the form ``CHECK`` or ``CHECK CODE``, which come before those that checks declare. The first row with a
    finding provides the remedy and ``why``."""
    object: Literal["subject", "namespace", "binding", "cluster"] = "subject"
    remedy: str = ""
    parts: bool = False
    """Whether each row is a separate part of the cause, so that the first row's remedy is not enough."""
    cluster_wide: bool = False
    absorbs: tuple[str, ...] = ()
    only_if: dict[str, str] = {}  # noqa: RUF012
    """For a cause of ``absorbs``: text that its first finding must contain to be absorbed. Prefer
    ``only_if_marked``."""
    title_with: dict[str, _Title] = {}  # noqa: RUF012
    """For a symptom or a variant: the title of a problem that absorbed it, or that is this variant."""
    only_if_marked: tuple[str, ...] = ()
    """The causes of ``absorbs`` that are absorbed only if their finding has this cause as ``symptom_of``."""
    only_if_code: dict[str, tuple[str, ...]] = {}  # noqa: RUF012
    """For a cause of ``absorbs``: the cause codes, one of which its first finding must have to be absorbed."""
    variants: dict[Literal["broken", "hygiene"], tuple[str, ...]] = {}  # noqa: RUF012
    """For ``broken`` and ``hygiene``: cause codes or fields. A problem whose findings all have one of them has this
    consequence instead."""
    never_minor: bool = False
    """Whether a problem is ranked by its consequence alone, whatever its severity and purpose."""
    refused: bool = False
    """Whether a system rejects the object. ``k8sha lint --fail-on broken`` then fails on its errors."""
    stops: dict[str, str] = {}  # noqa: RUF012
    """For each symptom in the title, or the empty key for none: when the object is down, such as
    ``when one node is lost``. The to-do list adds it for DNS, entry points and databases."""
    purpose: Annotated[Purpose | None, reader(Purpose)] = None
    """``dns``, ``entry-point`` or ``database``, if the cause always stops one of these. Such problems come first under
    their heading."""
    suggestion: Literal["", "always", "unless-critical"] = ""
    """``always`` if its findings are suggestions unless a symptom shows a consequence. ``unless-critical`` if they are
    problems for the cluster DNS, an entry point, a database or the backend of a route."""
    certain_codes: tuple[str, ...] = ()
    """The cause codes that are problems despite ``suggestion``."""
    remedy_with: dict[str, str] = {}  # noqa: RUF012
    """For a variant: what replaces ``remedy``."""
    entry_ids: dict[str, str] = {}  # noqa: RUF012
    """For a variant: the end of the id of its entry. A finding can select such a variant with ``variant=``."""
    loses_data: bool = False
    """Whether data would be lost for good."""
    needs_several_nodes: bool = False
    """Whether the remedy does not help on a cluster of one node."""
    same_change: bool = False
    """Whether the remedy is the same for each object, so that many objects are one problem."""
    quotes_finding: bool = False
    """Whether the title covers several mistakes, and so ends with what the first finding saw."""

    def takes_title_of(self, symptom: Cause) -> bool:
        """Whether a problem with this symptom has the symptom's own title, and so its remedy and its entry."""
        return self.title_with.get(symptom.name) == symptom.title


_READERS = {key: reader(hint) for key, hint in get_type_hints(Cause, include_extras=True).items()}
_REQUIRED = ("consequence", "title")

FAILED_TEST = Cause(
    name=f"{FALLBACK_PREFIX}test",
    consequence=Consequence.BROKEN,
    title="{object} {fails|fail}",
    remedy="Read the test's message, and correct the cluster or the test.",
)
FAILED_DRILL = Cause(
    name=f"{FALLBACK_PREFIX}drill",
    consequence=Consequence.LOSS,
    title="{object} failed",
    remedy="Correct what the drill's report names as the cause, and run the drill again.",
    cluster_wide=True,
)
SEARCH_CAUSES = {
    code: Cause(kind.cause, Consequence.DEPENDENCY, kind.title, never_minor=True)
    for code, kind in searches.KINDS.items()
}
"""The causes of the problems of a fault search, by cause code."""
_WITHOUT_CHECK = {
    cause.name: cause for cause in (FAILED_TEST, FAILED_DRILL, *SEARCH_CAUSES.values())
}


@dataclass
class CauseTable:
    """The causes by name. Where two absorb the same symptom, the first one gets it."""

    causes: dict[str, Cause] = field(default_factory=dict)
    rows: dict[str, dict[str, tuple[Cause, int]]] = field(default_factory=dict)
    """For each check and cause code: the cause, and the row's position in its ``checks``. The empty code stands for
    all codes without a row of their own."""

    def add(self, path: Path) -> None:
        """Adds the causes of a file. Raises `UsageError`, and adds nothing, if it is invalid."""
        self._add(_read(path), f"{path} is not a valid file of causes")

    def add_checks(
        self, checks: Mapping[str, Sequence[Declared]], shared: Mapping[str, Any] | None = None
    ) -> None:
        """Adds the causes that checks declare. Raises `UsageError`, and adds nothing, if one is invalid.

        ``shared`` has causes that the checks only name, and further keys for others. Its ``checks`` come first.
        """
        tables = {
            name: {**table, "checks": [*table.get("checks", ())]}
            for name, table in (shared or {}).items()
        }
        rows = [
            (f"{check} {cause.code}".strip(), cause)
            for check, causes in checks.items()
            for cause in causes
        ]
        errors = []
        # A check with a title comes first.
        for row, cause in sorted(rows, key=lambda item: not item[1].title):
            if cause.title:
                if "title" in tables.get(cause.name, {}):
                    errors.append(f"{row}: another check declares {cause.name}; give only its name")
                tables[cause.name] = {
                    "checks": [],
                    **tables.get(cause.name, {}),
                    **replace(cause, code="").as_dict(),
                }

            if cause.name not in tables and cause.name not in self.causes:
                errors.append(
                    f"{row}: there is no cause {cause.name}; give it a consequence and a title"
                )
            elif cause.name in tables and row not in tables[cause.name]["checks"]:
                tables[cause.name]["checks"].append(row)

        self._add(tables, "a check declares an invalid cause", errors)
        for row, cause in rows:
            if cause.name not in tables:
                self._add_row(row, self.causes[cause.name], len(self.causes[cause.name].checks))

    def _add(self, tables: Mapping[str, Any], heading: str, errors: Sequence[str] = ()) -> None:
        """Adds all causes, or raises `UsageError` with all errors."""
        causes, errors = _validate(tables, errors)
        claimed_rows: set[str] = set()
        for check, codes in self.rows.items():
            claimed_rows.update(f"{check} {code}".strip() for code in codes)

        for cause in causes.values():
            if cause.name in self.causes:
                errors.append(f"{cause.name}: there is already a cause of this name")

            for row in cause.checks:
                if row in claimed_rows:
                    errors.append(f"{cause.name}.checks: {row} already has a cause")
                claimed_rows.add(row)

            errors += self._symptom_errors(cause, tables)

        if errors:
            raise UsageError(f"{heading}: {'; '.join(errors)}", remedy=_REMEDY)

        self.causes |= causes
        for cause in causes.values():
            for position, row in enumerate(cause.checks):
                self._add_row(row, cause, position)

    def _symptom_errors(self, cause: Cause, tables: Mapping[str, Any]) -> Iterator[str]:
        """Yields the errors in ``absorbs``: an unknown cause, or a condition or title for one not absorbed."""
        for name in cause.absorbs:
            if name not in tables and name not in self.causes:
                yield f"{cause.name}.absorbs: there is no cause {name}"

        for name in (*cause.only_if, *cause.only_if_marked, *cause.only_if_code, *cause.title_with):
            if name not in {*cause.absorbs, *cause.variants, *cause.entry_ids}:
                yield f"{cause.name}: {name} is not in absorbs"

    def _add_row(self, row: str, cause: Cause, position: int) -> None:
        check, _, code = row.partition(" ")
        self.rows.setdefault(check, {})[code] = cause, position

    def find(self, finding: Offender) -> tuple[Cause, int] | None:
        """Returns the most specific row for a finding. One from a release without codes is matched by its text."""
        rows = self.rows.get(finding.check, {})
        code = finding.code
        if not code:
            code = next(
                (
                    c
                    for c in rows
                    if c and finding_texts.has_code(finding.subject, finding.cause, c)
                ),
                "",
            )

        while code and code not in rows:
            code = code.rpartition(":")[0]
        return rows.get(code)


def _read(path: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(path.read_text("utf-8"))
    except (OSError, ValueError) as error:
        raise UsageError(f"{path} is not a valid file of causes: {error}", remedy=_REMEDY) from None


def _validate(
    tables: Mapping[str, Any], earlier_errors: Sequence[str]
) -> tuple[dict[str, Cause], list[str]]:
    """Builds the causes from their tables. Returns them, and the earlier errors followed by the new ones."""
    causes = {}
    errors = [*earlier_errors]
    for name, table in tables.items():
        if not _NAME.fullmatch(name):
            errors.append(
                f"{name}: a name has only lower-case letters, digits and hyphens, does not start with "
                f"{FALLBACK_PREFIX}, and does not look like the id of a check or a problem"
            )

        entries = {**table, "name": name} if isinstance(table, dict) else {"name": name}
        values = {}
        errors += [f"{name}.{key}: is required" for key in _REQUIRED if key not in entries]
        errors += [
            f"{name}.{key}: is not one of {', '.join(_READERS)}"
            for key in entries
            if key not in _READERS
        ]
        for key in filter(_READERS.__contains__, entries):
            try:
                values[key] = _READERS[key](entries[key])
            except INVALID as error:
                errors.append(f"{name}.{key}: {error}")

        if all(key in values for key in _REQUIRED):
            causes[name] = Cause(**values)
    return causes, errors


def cause_table() -> CauseTable:
    """Returns the causes of the bundled checks and of all installed systems.

    Invalid causes of a third-party system are logged and ignored: they must not cost a finished run its report.
    """
    return _cause_table(systems() if has_third_party_systems() else ())


def cause_named(name: str) -> Cause | None:
    """Returns the cause of this name. None for a cause that only a user's own check declares."""
    return cause_table().causes.get(name) or _WITHOUT_CHECK.get(name)


@cache
def _cause_table(installed: tuple[System, ...]) -> CauseTable:
    table = CauseTable()
    table.add_checks({spec.id: spec.causes for spec in bundled_checks().values()}, _read(SHARED))
    for system in installed:
        try:
            if not system.built_in:
                _add_system(table, system)
        except K8shaError as error:
            logging.getLogger(__name__).warning(
                "k8sha ignores the causes of the system %s: %s", system.name, error
            )
    return table


def _add_system(table: CauseTable, system: System) -> None:
    """Adds the causes of a third-party system: those of its ``causes.toml``, and those that its checks declare."""
    path = Path(import_module(system.package).__path__[0], "causes.toml")
    if path.exists():
        table.add(path)
    table.add_checks({spec.id: spec.causes for spec in map(spec_of, CHECKS.of([system])) if spec})

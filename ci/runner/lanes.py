"""The lanes of lanes.toml, and which of them are meant."""

from __future__ import annotations

import ast
import os
import re
import sys
import tomllib
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic.dataclasses import dataclass

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.registry import systems

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

ROOT = Path(__file__).parents[2]
CONTRACT = "tests/integration/systems/test_system_contract.py"
MACHINE, QUICK, REQUIRED, PROOFS = "machine", "quick", "required", "proofs"
"""Groups of lanes; lanes.toml describes them."""
_UNRELATED = re.compile(
    r"(docs/.*|\w+)\.md|benchmarks/.*|ci/(runner|generators)/.*|ci/lanes\.toml|\.ci/run"
)
"""The files that cannot change the result of a lane that does not name them."""


@dataclass(frozen=True, config={"extra": "forbid"})
class Lane:
    """One table of the file, which tells what the fields mean."""

    name: str
    about: str
    group: str
    seconds: float
    tests: tuple[str, ...] = ()
    marker: str = ""
    words: tuple[str, ...] = ()
    command: tuple[str, ...] = (sys.executable, "-m", "pytest")
    mutants: tuple[str, ...] = ()
    code: tuple[str, ...] = ()
    places: float = 1
    port: int = 0
    skips: bool = True
    after: str = ""
    ignore: tuple[str, ...] = ()
    """The folders below its own that belong to other lanes. `load` finds them."""

    @property
    def paths(self) -> tuple[str, ...]:
        """The prefixes of the paths that it names."""
        in_package = [f"pytest_k8sha/{prefix}" for prefix in self.code]
        return (*self.tests, *map(mutant_folder, self.mutants), *self.code, *in_package)

    def selects(self, file: str) -> bool:
        """Whether pytest collects the tests of this file."""
        return file.startswith(self.tests) and not file.startswith(self.ignore)

    def is_about(self, file: str) -> bool:
        """Whether the file is one of the lane's tests, a module that they use, or code that the lane names."""
        if file.startswith(self.paths):
            return True
        if file.endswith("/conftest.py"):
            folder = file.removesuffix("conftest.py")
            return any(test.startswith(folder) for test in self.tests)

        # Unit tests name the tests of other lanes, but do not run them.
        cluster_tests = tuple(test for test in self.tests if not test.startswith("tests/unit"))
        return (
            bool(cluster_tests) and file in _test_modules() and file in _used_modules(cluster_tests)
        )

    def depends_on(self, file: str) -> bool:
        """Whether a change of this file may change the lane's result. Outside of the quick lanes, pages of the manual,
        benchmarks, this runner and modules of tests that the lane does not use are known not to."""
        if self.group == QUICK or file.startswith(self.paths):
            return True
        if file in _test_modules():
            return file in _used_modules(self.tests)
        return not _UNRELATED.fullmatch(file)

    @property
    def width(self) -> float:
        """Its places, for the order of lanes. All lanes that take at most one place count the same."""
        return max(self.places, 1)

    @property
    def needs_kind(self) -> bool:
        return self.after == "engine"

    @property
    def checks(self) -> set[str]:
        """Those that its tests prove: the ones that the mutants fail. The contract test runs the mutants of the good
        set-up of every system that has one, so a new system needs no entry in lanes.toml."""
        folders = [ROOT / mutant_folder(name) for name in self.mutants]
        proved = [*mutants.load(folders).values()]

        runs_contract = self.marker == "proof" and self.selects(CONTRACT)
        for system in systems() if runs_contract else ():
            if (system.fixtures / "crd.yaml").exists() or (system.fixtures / "good.yaml").exists():
                proved += [
                    mutant for mutant in mutants.of_system(system).values() if mutant.base == "good"
                ]
        return {check for mutant in proved for check in mutant.checks}

    @property
    def selection(self) -> list[str]:
        """The arguments of pytest that say which tests run, and how."""
        marked = ["-m", self.marker] if self.marker else []
        return [*self.tests, *marked, *self.words]

    def argv(self, log: Path) -> list[str]:
        """The command. What `ci.runner.watch` sees of the tests goes to ``log``."""
        if not self.tests:
            return [*self.command]
        watched = ["-p", "ci.runner.watch", f"--watch-log={log}"]
        ignored = [f"--ignore={path}" for path in self.ignore]
        return [*self.command, "-q", "-ra", *watched, *ignored, *self.selection]


def mutant_folder(name: str) -> str:
    """Returns the folder of the mutants ``SUITE`` or ``SYSTEM/SUITE``. ``SYSTEM/`` stands for all of a system."""
    system, _, suite = name.rpartition("/")
    owner = Path("pytest_k8sha", "systems", system) if system else Path()
    return f"{owner / 'fixtures' / 'mutants' / suite}/"


@cache
def _test_modules() -> set[str]:
    """The paths of the modules of tests. Data, plug-ins and conftest.py are left out."""
    paths = [*ROOT.glob("tests/unit/*.py"), *ROOT.glob("tests/plugin/*.py")]
    for folder in ("integration", "kind", "mutants"):
        nested = ROOT.glob(f"tests/{folder}/**/*.py")
        paths += [path for path in nested if "data" not in path.relative_to(ROOT).parts]

    return {str(path.relative_to(ROOT)) for path in paths if path.name != "conftest.py"}


@cache
def _words(path: Path) -> set[str]:
    """The words of a module's code and of its strings, which may be programs; not those of comments and docstrings."""
    tree = ast.parse(path.read_text())
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return set(re.findall(r"\w+", ast.unparse(tree).replace("\\n", " ")))


@cache
def _used_modules(tests: tuple[str, ...]) -> set[str]:
    """The modules whose name occurs in these tests, in the files around them, or in another such module."""
    words: set[str] = set()
    for file in _files_of(tests):
        words |= _words(file)

    used: set[str] = set()
    while True:
        named = {module for module in _test_modules() if Path(module).stem in words}
        if named == used:
            return used

        for module in named - used:
            words |= _words(ROOT / module)
        used = named


def _files_of(tests: tuple[str, ...]) -> set[Path]:
    """The files of these tests, their conftest.py files, and the helpers that all tests share."""
    files = set(ROOT.glob("tests/*.py"))
    for test in tests:
        path = ROOT / test
        for file in [path] if path.is_file() else path.rglob("*.py"):
            files.add(file)
            files.update(file.parent.glob("conftest.py"))
            files.update(file.parent.parent.glob("conftest.py"))
    return files


def load(file: Path = ROOT / "ci" / "lanes.toml") -> dict[str, Lane]:
    tables = tomllib.loads(file.read_text())
    defaults = tables.pop("defaults")

    lanes = []
    for name, table in tables.items():
        first_tests = table.get("tests", [""])[0]
        top = next((top for top in defaults if first_tests.startswith(top)), "")
        inherited = defaults.get(top, {})
        lanes.append(Lane(name=name, **(inherited | table)))

    return {lane.name: replace(lane, ignore=_folders_of_others(lane, lanes)) for lane in lanes}


def _folders_of_others(lane: Lane, lanes: Iterable[Lane]) -> tuple[str, ...]:
    """Returns the folders below those of a lane that other lanes with the same marker have."""
    folders = [folder for other in lanes if other.marker == lane.marker for folder in other.tests]
    below = [folder for folder in folders if folder.startswith(lane.tests) and folder.endswith("/")]
    return tuple(folder for folder in below if folder not in lane.tests)


def chosen(lanes: dict[str, Lane], words: Sequence[str]) -> list[Lane]:
    """Returns the lanes of these names and groups. ``unit`` names every lane ``unit/…``. Raises `LookupError`."""
    names = {lane: {lane.name, lane.name.partition("/")[0], lane.group} for lane in lanes.values()}
    groups = {name for lane_names in names.values() for name in lane_names} - lanes.keys()
    unknown = [word for word in words if word not in {*lanes, *groups}]
    if unknown:
        raise LookupError(
            f"there is no lane {', '.join(unknown)}; there are: {', '.join([*sorted(groups), *lanes])}"
        )
    return in_start_order(lane for lane in lanes.values() if names[lane] & set(words))


def in_start_order(lanes: Iterable[Lane]) -> list[Lane]:
    """Returns the widest and longest lanes first, so that the others fit in beside them."""
    return sorted(lanes, key=lambda lane: (-lane.width, -lane.seconds))


def narrowed(lane: Lane, keyword: str, left: Sequence[str]) -> Lane:
    """As `pytest -k` and ``--deselect`` do: ``keyword`` selects in the detection matrix, ``left`` are files and tests
    that are not run."""
    words = list(lane.words)
    if keyword and lane.group == "mutants":
        words += ["-k", keyword]
    words += [f"--deselect={test}" for test in left if test.startswith(lane.tests)]
    return replace(lane, words=tuple(words))


def from_environment() -> dict[str, Lane]:
    """All lanes, as MUTANTS and LEAVE_OUT narrow them."""
    keyword, left = os.environ.get("MUTANTS", ""), os.environ.get("LEAVE_OUT", "").split()
    return {name: narrowed(lane, keyword, left) for name, lane in load().items()}

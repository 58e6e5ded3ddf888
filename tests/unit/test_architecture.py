"""The structure holds: no import cycles, and each side effect has one owner."""

from __future__ import annotations

import ast
import re
import sys
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "pytest_k8sha"

MODULES = sorted(p for p in PACKAGE.rglob("*.py") if "_data" not in p.parts)

NAMES = {
    ".".join(("pytest_k8sha", *p.relative_to(PACKAGE).with_suffix("").parts)).removesuffix(
        ".__init__"
    ): p
    for p in MODULES
}
"""Every module by its dotted name."""

AGENT = "faults/calls/agent/"
"""Runs on a node, without the rest of the package."""

SEAMS = {
    "pytest": {"plugin/"},
    "_pytest": set(),
    "time": {"core/clock.py", AGENT},
    "subprocess": {"core/runtime/processes.py", AGENT},
    "kubernetes": {"clusters/kube/"},
    "urllib3": {
        "clusters/kube/client.py",
        "clusters/kube/transport/connection.py",
        "clusters/kube/transport/tls.py",
        "clusters/providers/local/download.py",
        "core/network/http_proxy.py",  # for servers other than Kubernetes
    },
    "requests": set(),
}
"""Which files may import what; a name that ends in / stands for a folder."""


def with_words(pattern: str) -> list[Path]:
    """The modules whose text has the pattern at all: to parse the others again takes seconds."""
    return [path for path in MODULES if re.search(pattern, path.read_text())]


@cache
def imports(path: Path) -> list[tuple[str, int, bool]]:
    """Every imported module of a file with its line, and whether it is for type checking only. Only the statements that
    import are parsed: each begins a line, as the formatter has it."""
    found: list[tuple[str, int, bool]] = []
    lines = path.read_text().splitlines()
    block = None  # how far the block for type checking is indented
    for number, line in enumerate(lines, 1):
        words = line.lstrip()
        indent = len(line) - len(words)
        if block is not None and words and indent <= block:
            block = None
        if words.startswith("if ") and "TYPE_CHECKING" in words:
            block = indent
        if not words.startswith(("import ", "from ")):
            continue
        rest = iter(lines[number:])
        while words.endswith("\\") or ("(" in words and ")" not in words):
            words += "\n" + next(rest)
        try:
            (statement,) = ast.parse(words).body
        except SyntaxError:
            continue  # prose
        if isinstance(statement, ast.Import):
            found.extend((alias.name, number, block is not None) for alias in statement.names)
        elif isinstance(statement, ast.ImportFrom):
            assert statement.level == 0, f"{path}: relative imports hide the layer"
            assert statement.module
            names = [f"{statement.module}.{alias.name}" for alias in statement.names]
            whole = dict.fromkeys(name if name in NAMES else statement.module for name in names)
            found.extend((name, number, block is not None) for name in whole)
    return found


def test_there_are_at_most_twelve_packages() -> None:
    """Besides `_compat` and `_data`. The order of their imports is in ``[tool.importlinter]`` of pyproject.toml."""
    packages = {path.parent.name for path in PACKAGE.glob("*/__init__.py")} - {"_compat", "_data"}
    assert len(packages) <= 12
    assert {path.name for path in PACKAGE.glob("*.py")} == {"__init__.py", "extension.py"}


def test_no_modules_import_each_other() -> None:
    """No module leads back to itself by imports, lazy ones and those for type checking included. The package's own
    `__init__` only names what is public."""
    graph = {
        name: {imported for imported, *_ in imports(path) if imported in NAMES}
        - {name, "pytest_k8sha"}
        for name, path in NAMES.items()
    }
    # They import nothing that is left.
    while free := [name for name, used in graph.items() if not used]:
        for name in free:
            del graph[name]
        for used in graph.values():
            used.difference_update(free)
    leading = {name for used in graph.values() for name in used}
    assert not leading, "\n".join(
        f"{name} imports {', '.join(sorted(graph[name]))}" for name in sorted(leading)
    )


def test_each_seam_has_one_owner() -> None:
    """Only `core.clock` reads the clock, only `core.runtime.processes` starts programs, only `plugin/` imports pytest,
    only `kube/` the Kubernetes client."""
    wrong = []
    for path in MODULES:
        relative = str(path.relative_to(PACKAGE))
        for name, line, typing_only in imports(path):
            owners = SEAMS.get(name.split(".")[0])
            if owners is None or typing_only:
                continue
            if not any(
                relative == o or (o.endswith("/") and relative.startswith(o)) for o in owners
            ):
                wrong.append(f"{relative}:{line} imports {name}")
    assert not wrong, "\n".join(wrong)


def test_the_agent_imports_only_itself_hpack_and_the_standard_library() -> None:
    package = f"pytest_k8sha.{AGENT.rstrip('/').replace('/', '.')}"
    names = {name for path in (PACKAGE / AGENT).glob("*.py") for name, *_ in imports(path)}
    assert {
        name
        for name in names
        if name.split(".")[0] not in sys.stdlib_module_names and package not in name
    } == {"hpack"}


def test_only_the_client_sends_requests() -> None:
    """The connection pools for Kubernetes are created in one module, and used in one other."""
    for word, module in (("pool_manager", "transport/connection"), ("connection.route", "client")):
        users = [str(p.relative_to(PACKAGE)) for p in MODULES if word in p.read_text()]
        assert users == [f"clusters/kube/{module}.py"]


def test_no_state_in_module_globals() -> None:
    """No module rebinds its globals from a function."""
    wrong = [
        f"{path.relative_to(PACKAGE)}:{node.lineno}: global {', '.join(node.names)}"
        for path in with_words(r"(?m)^\s*global\s")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Global)
    ]
    assert not wrong, "\n".join(wrong)


def test_only_the_clock_module_asks_for_the_date() -> None:
    """`datetime` may be used for parsing and arithmetic, but ``now``, ``utcnow`` and ``today`` only in `core.clock`."""
    wrong = [
        f"{path.relative_to(PACKAGE)}:{node.lineno}"
        for path in with_words(r"\b(datetime|date)\s*\.\s*(now|utcnow|today)\b")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Attribute)
        and node.attr in {"now", "utcnow", "today"}
        and isinstance(node.value, ast.Name)
        and node.value.id in {"datetime", "date"}
    ]
    assert {w.split(":")[0] for w in wrong} <= {"core/clock.py"}, "\n".join(wrong)


def test_recover_knows_every_temporary_folder() -> None:
    """Only `core.temporary` creates one. The others ask for the name of TMPDIR, or write a file that has no name."""
    uses = {
        (str(path.relative_to(PACKAGE)), name)
        for path in with_words(r"\btempfile\b")
        for name in re.findall(r"\btempfile(?:\.| import | as )(\w+)", path.read_text())
    }
    assert uses == {
        ("core/temporary.py", "gettempdir"),
        ("core/files.py", "gettempdir"),
        ("plugin/parallel/xdist.py", "gettempdir"),
        ("cli/checks/pytest_process.py", "TemporaryFile"),
    }


def test_every_program_dies_with_its_parent() -> None:
    """`core.runtime.processes.run` and `interactive` always have a watchdog. The supervisor of a cluster and the sender
    of a probe watch their parent themselves."""
    unwatched = {
        str(path.relative_to(PACKAGE))
        for path in with_words(r"processes\.start\(")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call)
        and ast.unparse(node.func) == "processes.start"
        and "die_with_parent=True" not in map(ast.unparse, node.keywords)
    }
    assert unwatched == {"clusters/providers/local/startup.py", "faults/probes/availability.py"}
    other_ways = (
        r"\bos\.(fork|system|popen|spawn|posix_spawn)|multiprocessing|ProcessPool|create_subprocess"
    )
    assert with_words(rf"{other_ways}|processes import [^\n]*\bstart\b") == [
        PACKAGE / "core" / "runtime" / "fork.py"
    ]
    assert with_words(r"k8sha\.core\.runtime\.fork\b|runtime import [^\n]*\bfork\b") == [
        PACKAGE / "core" / "runtime" / "processes.py"
    ]


def test_files_are_replaced_in_one_place() -> None:
    """`core.files` alone names the file that takes another's place. A run's folder is no file, and a download keeps
    what it has, to go on with it."""
    users = {str(p.relative_to(PACKAGE)) for p in with_words(r"mkstemp|\.part\"")}
    users.discard("systems/s3/checks.py")  # it only recognizes the temporary files of backup tools
    assert users == {"core/files.py", "clusters/run.py", "clusters/providers/local/download.py"}


def test_no_field_hides_a_name_that_its_class_needs_in_an_annotation() -> None:
    """pydantic reads annotations late, and then finds the field's default instead of the function or type."""
    hidden = []
    for path in PACKAGE.rglob("*.py"):
        text = path.read_text()
        for node in ast.walk(ast.parse(text)) if "pydantic" in text else ():
            fields = (
                [f for f in node.body if isinstance(f, ast.AnnAssign)]
                if isinstance(node, ast.ClassDef)
                else []
            )
            used = {
                name.id
                for field in fields
                for name in ast.walk(field.annotation)
                if isinstance(name, ast.Name)
            }
            hidden += [
                f"{path}:{field.lineno}"
                for field in fields
                if field.value and field.target.id in used
            ]
    assert hidden == []

"""The package has no import cycles, and each side effect has one owner."""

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

AGENT = "experiments/calls/agent/"
"""Runs on a node, without the rest of the package."""

RESTRICTED_IMPORTS = {
    "pytest": {"plugin/", "whatif/plugin/", "drills/plugin/", "nightly/nightly_run.py"},
    "_pytest": set(),
    "time": {"core/clock.py", AGENT},
    "subprocess": {"core/runtime/processes.py", AGENT},
    "kubernetes": {"clusters/kube/"},
    "urllib3": {
        "clusters/kube/client.py",
        "clusters/kube/transport/connection.py",
        "clusters/kube/transport/tls.py",
        "core/network/http_request.py",  # for servers other than Kubernetes
    },
    "requests": set(),
    "h11": {"clusters/kube/streaming/http_response.py"},
}
"""Which files may import what; a name that ends in / stands for a folder."""


def relative(path):
    return str(path.relative_to(PACKAGE))


def modules_matching(pattern):
    """Returns the relative paths of the modules whose text matches."""
    return {relative(path) for path in MODULES if re.search(pattern, path.read_text())}


def syntax_nodes(node_type, pattern):
    """Yields each node of a type, with its module. To save time, it parses only the modules that match."""
    for module in sorted(modules_matching(pattern)):
        for node in ast.walk(ast.parse((PACKAGE / module).read_text())):
            if isinstance(node, node_type):
                yield module, node


def import_statements(path):
    """Yields each import statement, its line number, and whether it is under TYPE_CHECKING.

    To save time, it parses only these statements. The formatter starts each on a new line.
    """
    lines = path.read_text().splitlines()
    type_checking_indent = None
    for number, line in enumerate(lines, 1):
        code = line.lstrip()
        indent = len(line) - len(code)
        if type_checking_indent is not None and code and indent <= type_checking_indent:
            type_checking_indent = None
        if code.startswith("if ") and "TYPE_CHECKING" in code:
            type_checking_indent = indent
        if not code.startswith(("import ", "from ")):
            continue

        following_lines = iter(lines[number:])
        while code.endswith("\\") or ("(" in code and ")" not in code):
            code += "\n" + next(following_lines)

        try:
            [statement] = ast.parse(code).body
        except SyntaxError:
            continue  # a line of a docstring
        yield statement, number, type_checking_indent is not None


@cache
def imports(path):
    """Returns each module that a file imports, its line number, and whether it is under TYPE_CHECKING."""
    imported = []
    for statement, number, typing_only in import_statements(path):
        if isinstance(statement, ast.Import):
            modules = [alias.name for alias in statement.names]
        else:
            assert statement.level == 0, f"{path}: relative imports hide the layer"
            assert statement.module
            names = [f"{statement.module}.{alias.name}" for alias in statement.names]
            modules = dict.fromkeys(name if name in NAMES else statement.module for name in names)
        imported.extend((module, number, typing_only) for module in modules)
    return imported


def test_only_the_public_api_is_at_the_top_level():
    assert {path.name for path in PACKAGE.glob("*.py")} == {"__init__.py", "extension.py"}


def cycles_of(graph):
    """Returns what remains of an import graph after repeatedly removing the modules that import nothing."""
    while leaves := {name for name, imported in graph.items() if not imported}:
        graph = {name: imported - leaves for name, imported in graph.items() if imported}

    still_imported = set().union(*graph.values())
    return [f"{name} imports {', '.join(sorted(graph[name]))}" for name in sorted(still_imported)]


def test_there_is_no_import_cycle():
    """Imports inside functions and under TYPE_CHECKING count too."""
    graph = {}
    for name, path in NAMES.items():
        imported = {module for module, *_ in imports(path) if module in NAMES}
        graph[name] = imported - {name, "pytest_k8sha"}  # the top level only exports names

    cycles = cycles_of(graph)

    assert not cycles, "\n".join(cycles)


def may_import(path, module):
    owners = RESTRICTED_IMPORTS.get(module.partition(".")[0])
    if owners is None:
        return True

    folders = tuple(owner for owner in owners if owner.endswith("/"))
    return relative(path) in owners or relative(path).startswith(folders)


def test_a_restricted_library_is_imported_only_by_its_owners():
    violations = []
    for path in MODULES:
        for module, line, typing_only in imports(path):
            if not typing_only and not may_import(path, module):
                violations.append(f"{relative(path)}:{line} imports {module}")

    assert not violations, "\n".join(violations)


def test_the_agent_imports_only_itself_hpack_and_the_standard_library():
    package = f"pytest_k8sha.{AGENT.rstrip('/').replace('/', '.')}"
    names = {name for path in (PACKAGE / AGENT).glob("*.py") for name, *_ in imports(path)}

    third_party = {
        name
        for name in names
        if name.split(".")[0] not in sys.stdlib_module_names and package not in name
    }

    assert third_party == {"hpack"}


def test_the_http_clients_of_the_standard_library_reach_only_parts_of_a_cluster():
    """Requests to other servers use `core.network.http_request`."""
    assert modules_matching(r"(?m)^\s*(import|from) (urllib\.request|http\.client)") == {
        "clusters/kube/etcd.py",
        "clusters/verbs/http_exchange.py",
    }


def test_one_module_creates_the_connection_pools():
    assert modules_matching("pool_manager") == {"clusters/kube/transport/connection.py"}


def test_only_the_client_sends_requests():
    assert modules_matching(r"connection\.route") == {"clusters/kube/client.py"}


def test_no_function_rebinds_a_global():
    violations = [
        f"{module}:{node.lineno}: global {', '.join(node.names)}"
        for module, node in syntax_nodes(ast.Global, r"(?m)^\s*global\s")
    ]

    assert not violations, "\n".join(violations)


def test_only_the_clock_module_reads_the_current_date():
    current_date = r"\b(datetime|date)\s*\.\s*(now|utcnow|today)\b"

    violations = [
        f"{module}:{node.lineno}"
        for module, node in syntax_nodes(ast.Attribute, current_date)
        if module != "core/clock.py" and re.fullmatch(current_date, ast.unparse(node))
    ]

    assert not violations, "\n".join(violations)


def test_one_module_creates_temporary_folders():
    """So `k8sha recover` finds them all. The others only read TMPDIR, or write a file without a name."""
    uses = {
        (module, name)
        for module in modules_matching(r"\btempfile\b")
        for name in re.findall(
            r"\btempfile(?:\.| import | as )(\w+)", (PACKAGE / module).read_text()
        )
    }

    assert uses == {
        ("core/temporary.py", "gettempdir"),
        ("core/files.py", "gettempdir"),
        ("plugin/parallel/xdist.py", "gettempdir"),
        ("runs/pytest_process.py", "TemporaryFile"),
    }


def test_every_program_dies_with_its_parent():
    """`processes.run` and `processes.interactive` always have a watchdog."""
    watch_their_parent = {
        "clusters/providers/local/startup.py",
        "experiments/probes/sender_process.py",
    }

    without_watchdog = {
        module
        for module, call in syntax_nodes(ast.Call, r"processes\.start\(")
        if ast.unparse(call.func) == "processes.start"
        and "die_with_parent=True" not in map(ast.unparse, call.keywords)
    }

    assert without_watchdog == watch_their_parent


def test_no_module_starts_processes_by_other_means():
    standard_library = (
        r"\bos\.(fork|system|popen|spawn|posix_spawn)|multiprocessing|ProcessPool|create_subprocess"
    )
    direct_import = r"processes import [^\n]*\bstart\b"

    assert not modules_matching(f"{standard_library}|{direct_import}")


def test_one_module_replaces_files_atomically():
    """The exceptions are a run's folder, and a partial download, which is kept to be resumed."""
    users = modules_matching(r"mkstemp|\.part\"")
    users.discard("systems/s3/checks.py")  # it only recognizes the temporary files of backup tools

    assert users == {"core/files.py", "clusters/run.py", "clusters/providers/local/download.py"}


def shadowing_fields(class_node):
    """Returns the fields with a default whose name also occurs in an annotation of the class."""
    fields = [node for node in class_node.body if isinstance(node, ast.AnnAssign)]
    names = set()
    for field in fields:
        names |= {node.id for node in ast.walk(field.annotation) if isinstance(node, ast.Name)}
    return [field for field in fields if field.value and field.target.id in names]


def test_no_field_shadows_a_name_in_an_annotation_of_its_class():
    """pydantic reads annotations late, and then finds the field's default instead of the function or type."""
    violations = []
    for module, class_node in syntax_nodes(ast.ClassDef, "pydantic"):
        violations += [f"{module}:{field.lineno}" for field in shadowing_fields(class_node)]

    assert violations == []

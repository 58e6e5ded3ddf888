"""The Python examples of the manual use names, fixtures and arguments that exist. Those without a cluster run."""

from __future__ import annotations

import ast
import inspect
import pkgutil
import re
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from pytest_k8sha import Cluster, Judge, availability
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.availability import Probe
from pytest_k8sha.plugin import fixtures, hookspecs
from tests.unit.manual.examples import FENCE, PAGES, ROOT, Block, blocks

TYPES = {"cluster": Cluster, "east": Cluster, "west": Cluster, "judge": Judge, "probe": Probe}
"""The class of the variables that have these names in examples."""


def example(text: str) -> str:
    (source,) = (block.text for block in blocks("python") if text in block.text)
    return source


def bind(call: ast.Call, names: dict[str, Any]) -> None:
    """Raises if the call names a method or an argument that does not exist. Skips functions of unknown origin."""
    match call.func:
        case ast.Name(name) if name in names:
            function, first = names[name], []
        case ast.Name("apply"):
            function, first = Cluster.apply, [None]
        case ast.Attribute(ast.Name(name), method) if name in TYPES:
            function, first = getattr(TYPES[name], method), [None]
        case ast.Attribute(ast.Name(name), attribute) if name in names:
            function, first = getattr(names[name], attribute), []
        case _:
            return
    if getattr(function, "__module__", "").startswith("pytest_k8sha"):
        keywords = {keyword.arg: None for keyword in call.keywords if keyword.arg}
        inspect.signature(function).bind(*first, *call.args, **keywords)


def check(source: str) -> None:
    tree = ast.parse(source)
    compile(tree, "example", "exec")
    names: dict[str, Any] = {"availability": availability}
    imports = [
        node
        for node in tree.body
        if isinstance(node, ast.Import | ast.ImportFrom) and not _is_local(node)
    ]
    exec(compile(ast.Module(imports, []), "example", "exec"), names)  # noqa: S102 - the project's own pages
    functions = [node for node in tree.body if isinstance(node, ast.FunctionDef)]
    known = {*vars(fixtures), *(function.name for function in functions), "tmp_path"}
    for function in functions:
        parameters = {parameter.arg for parameter in function.args.args}
        if function.name.startswith("test_"):
            assert parameters <= known, "unknown fixtures"
        elif function.name.startswith("pytest_k8sha_"):
            assert (
                parameters <= inspect.signature(getattr(hookspecs, function.name)).parameters.keys()
            )
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            bind(node, names)


def _is_local(node: ast.Import | ast.ImportFrom) -> bool:
    """Whether it imports from the reader's own package."""
    return isinstance(node, ast.ImportFrom) and (
        node.level > 0 or (node.module or "").startswith("k8sha_")
    )


@pytest.mark.parametrize("block", blocks("python"), ids=str)
def test_python_fits_the_api(block: Block) -> None:
    check(block.text)


@pytest.mark.parametrize(
    "source",
    [
        "from pytest_k8sha import clutser",
        "cluster.wiat('pod/a')",
        "cluster.wait('pod/a', patience_of=3)",
        "def test_it(clutser): ...",
        "def pytest_k8sha_engines(config): ...",
    ],
)
def test_a_wrong_example_is_noticed(source: str) -> None:
    with pytest.raises((ImportError, AttributeError, TypeError, AssertionError)):
        check(source)


def test_modules_and_files_in_sentences_exist() -> None:
    """Dotted names in the package, and paths in the repository. Upper-case parts are placeholders."""
    missing = []
    for page in PAGES:
        prose = FENCE.sub("", page.read_text())
        for name in re.findall(r"`(pytest_k8sha(?:\.\w+)+)`", prose):
            pkgutil.resolve_name(name)
        paths = re.findall(
            r"`((?:pytest_k8sha|benchmarks|ci|examples|fixtures|suites|templates|tests)/[a-z\d_./*-]+)`",
            prose,
        )
        missing += [
            (page.name, path)
            for path in paths
            if not any(ROOT.glob(path)) and "tests/cluster" not in path
        ]
    assert missing == []


@pytest.fixture
def server() -> Iterator[ThreadingHTTPServer]:
    """A service that responds with its attribute ``status``."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(service.status)
            self.send_header("Content-Length", "0")
            self.end_headers()
            service.answered.set()

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as service:
        service.status, service.answered = 200, threading.Event()
        threading.Thread(target=service.serve_forever, args=(0.05,), daemon=True).start()
        yield service
        service.shutdown()


def test_the_probe_example_measures_an_outage(server: ThreadingHTTPServer) -> None:
    def wait_and_undo() -> None:
        for _ in range(3):
            server.answered.clear()
            assert server.answered.wait(30)
        server.status = 200

    names = {
        "kill": lambda: setattr(server, "status", 503),
        "wait_and_undo": wait_and_undo,
        "judge": Judge(),
    }
    exec(example("wait_and_undo()").replace(":8080", f":{server.server_port}"), names)  # noqa: S102
    assert names["outage"].windows
    assert names["outage"].verdict() is not Verdict.FAILED


def test_the_storage_rule_finds_an_offline_pool() -> None:
    names: dict[str, Any] = {}
    exec(example("pytest_k8sha_storage_systems"), names)  # noqa: S102
    assert len(names["pytest_k8sha_storage_systems"](None)) == 1
    assert list(names["offline"]({"status": {"pool_status": "Online"}})) == []
    assert list(names["offline"]({})) != []


def test_the_ingress_finder_finds_its_service() -> None:
    names: dict[str, Any] = {}
    exec(example("pytest_k8sha_ingress_finders"), names)  # noqa: S102
    (finder,) = names["pytest_k8sha_ingress_finders"](None)
    services = [{"metadata": {"name": name}} for name in ("web", "edge")]
    assert finder(services, {}, {}) is services[1]

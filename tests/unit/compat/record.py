"""Records the public surface of a release, for `test_surface.py` and `test_names.py`.

    python tests/unit/compat/record.py [--all-names] CHECKOUT tests/unit/compat/releases/COMMIT.json.gz

CHECKOUT is a folder with the files of that release. Read a listing with ``zless``: it has one line for each name.

It records the names of the API reference. The releases up to 89964010 offered every name without an underscore, and
were recorded with ``--all-names``.
"""

from __future__ import annotations

import argparse
import ast
import gzip
import json
import os
import re
import subprocess  # noqa: TID251 - the package's own helper differs between releases
import sys
import tomllib
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory

SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
NOT_OFFERED = {"__main__", "_moved", "_compat"}


def defined(body):
    """The names that statements define at the top level of a module. An import counts only as ``import x as x``."""
    for node in body:
        if isinstance(node, SCOPES):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            yield from (
                part.id
                for target in getattr(node, "targets", None) or [node.target]
                for part in ast.walk(target)
                if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)
            )
        elif isinstance(node, ast.ImportFrom):
            yield from (alias.name for alias in node.names if alias.asname == alias.name)
        elif isinstance(node, ast.If | ast.Try):
            yield from defined([*node.body, *node.orelse])


def modules(checkout):
    """Each module of the package with its file. The tables of earlier names are not an interface."""
    for path in sorted((checkout / "pytest_k8sha").rglob("*.py")):
        parts = path.relative_to(checkout).with_suffix("").parts
        if all(part.isidentifier() for part in parts) and not NOT_OFFERED & {*parts}:
            yield ".".join(parts).removesuffix(".__init__"), path


def imported(path):
    """Each ``MODULE:NAME`` that a page or a program imports from the package."""
    for module, listed in re.findall(
        r"from (pytest_k8sha[\w.]*) import (\([^)]*|[\w, ]+)", path.read_text("utf-8")
    ):
        yield from (
            f"{module}:{name}" for name in re.findall(r"(?:^|[(,])\s*([a-zA-Z]\w*)", listed)
        )


def shown(checkout):
    """What the manual, the examples and the suites import, which a module may itself have imported."""
    paths = [
        path
        for folder in ("docs", "examples", "fixtures", "suites")
        for path in (checkout / folder).rglob("*.*")
    ]
    for path in [
        checkout / "README.md",
        *(path for path in paths if path.suffix in {".md", ".py"}),
    ]:
        yield from imported(path)


def aliases(checkout):
    """The earlier names that the release still offered."""
    if not (checkout / "pytest_k8sha/_moved/names.py").exists():
        return
    moved = import_module("pytest_k8sha._moved.modules").MODULES
    renamed = import_module("pytest_k8sha._moved.names").NAMES
    earlier = {new: old for old, new in moved.items()}
    yield from (f"pytest_k8sha.{module}" for module in moved)
    yield from (
        f"pytest_k8sha.{earlier.get(module, module)}:{name}"
        for module in renamed
        for name in renamed[module]
    )


def reference_names(checkout, surface):
    """The names of the API reference."""
    paths = sorted(set(imported(checkout / "docs" / "api.md")))
    return {path: surface.describe(surface.resolve(path)) for path in paths}


def all_names(checkout, surface):
    """Every name without an underscore."""
    listing = {}
    for name, path in modules(checkout):
        module = import_module(name)
        listing[name] = {}
        for member in sorted(
            {*defined(ast.parse(path.read_text("utf-8")).body), *getattr(module, "__all__", ())}
        ):
            if not member.startswith("_") and hasattr(module, member):
                listing[f"{name}:{member}"] = surface.describe(getattr(module, member))
    for path in sorted(set(shown(checkout)) - set(listing)):
        with suppress(ImportError):
            listing[path] = surface.describe(surface.resolve(path))
    return {path: {} for path in aliases(checkout)} | listing


def listed_by_pytest(checkout, option):
    with TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "pytest", option, "-p", "no:cacheprovider"]
        environment = {**os.environ, "PYTHONPATH": str(checkout)}
        return subprocess.run(
            command, cwd=folder, env=environment, capture_output=True, text=True, check=True
        ).stdout


def interfaces(checkout, surface):
    """Everything that is not a Python name."""
    options = surface.Options()
    schema, settings = (
        import_module("pytest_k8sha.cli.schema"),
        import_module("pytest_k8sha.settings"),
    )
    hooks = next(
        vars(import_module(name))
        for name, path in modules(checkout)
        if path.stem in {"hookspecs", "newhooks"}
    )
    checks = (
        import_module("pytest_k8sha.checks.catalogue").Catalogue.of([checkout / "suites"]).checks
    )
    project = tomllib.loads((checkout / "pyproject.toml").read_text("utf-8"))["project"]
    return {
        "fixtures": surface.fixtures(listed_by_pytest(checkout, "--fixtures")),
        "markers": surface.markers(listed_by_pytest(checkout, "--markers")),
        "hooks": {
            name: surface.parameters(hook)
            for name, hook in hooks.items()
            if name.startswith("pytest_k8sha_")
        },
        "options": options.flags,
        "settings": options.settings,
        "commands": surface.commands(),
        "files": {kind: surface.fields(schema.of(kind)) for kind in schema.KINDS},
        "checks": {id_: spec.suite for id_, spec in sorted(checks.items())},
        "environment": dict.fromkeys(settings.ENVIRONMENT, True),
        "distribution": {
            "scripts": [*project["scripts"]],
            "pytest11": [*project["entry-points"]["pytest11"]],
            "extras": [*project["optional-dependencies"]],
        },
    }


def write(release, path):
    def section(value):
        rows = (
            f"{json.dumps(key)}:{json.dumps(row, separators=(',', ':'))}"
            for key, row in value.items()
        )
        return "{\n" + ",\n".join(rows) + "\n}"

    text = (
        "{\n"
        + ",\n".join(f'"{name}":{section(value)}' for name, value in release.items())
        + "\n}\n"
    )
    path.write_bytes(gzip.compress(text.encode(), mtime=0))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path)
    parser.add_argument("output", type=Path)
    parser.add_argument("--all-names", action="store_true")
    arguments = parser.parse_args()

    checkout = arguments.checkout.resolve()
    sys.path.insert(0, str(checkout))
    surface = import_module("surface")

    names = all_names if arguments.all_names else reference_names
    write({"names": names(checkout, surface), **interfaces(checkout, surface)}, arguments.output)


if __name__ == "__main__":
    main()

"""Records what the manual of a release shows, for `test_surface.py`.

    python tests/unit/compat/record.py CHECKOUT tests/unit/compat/releases/COMMIT.json.gz

CHECKOUT is a folder with the files of that release. Read a listing with ``zless``: it has one line for each name.
"""

from __future__ import annotations

import argparse
import gzip
import json
import os
import re
import subprocess  # noqa: TID251 - the package's own helper differs between releases
import sys
import tomllib
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory


def imported(path):
    """Each ``MODULE:NAME`` that a page or a program imports from the package."""
    for module, listed in re.findall(
        r"from (pytest_k8sha[\w.]*) import (\([^)]*|[\w, ]+)", path.read_text("utf-8")
    ):
        yield from (
            f"{module}:{name}" for name in re.findall(r"(?:^|[(,])\s*([a-zA-Z]\w*)", listed)
        )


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
        import_module("pytest_k8sha.core.settings"),
    )
    hooks = vars(import_module("pytest_k8sha.plugin.hookspecs"))
    checks = (
        import_module("pytest_k8sha.core.catalogue.declaration")
        .Catalogue.of([checkout / "suites"])
        .checks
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
    arguments = parser.parse_args()

    checkout = arguments.checkout.resolve()
    sys.path.insert(0, str(checkout))
    surface = import_module("surface")

    names = dict.fromkeys(sorted(imported(checkout / "docs" / "api.md")), True)
    write({"names": names, **interfaces(checkout, surface)}, arguments.output)


if __name__ == "__main__":
    main()

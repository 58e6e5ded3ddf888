"""The linter reports the same findings for each mutant, whatever the order of its documents and the hash seed."""

from __future__ import annotations

import json
import os
import random
import re
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.registry import systems
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources.files import Text, Texts

VALUES = {"tenant": "acme", "neighbour": "globex"}


def set_ups():
    """Yields the objects of each mutant that has any, on top of its base where that is a file of manifests."""
    fixtures, loaded = bundled("fixtures"), {}
    groups = [(fixtures / "workloads", mutants.load([fixtures / "mutants"]))]
    groups += [
        (system.fixtures, mutants.of_system(system)) for system in systems() if system.built_in
    ]
    for folder, listed in groups:
        for name, mutant in listed.items():
            template = fixtures / "tenants" / mutant.base
            files = (
                sorted(template.glob("*.yaml"))
                if mutant.suite == "tenancy"
                else [folder / f"{mutant.base}.yaml"]
            )
            key = tuple(file for file in files if file.exists() and file.name != "tenant.yaml")
            if key not in loaded:
                names = {
                    name for file in key for name in re.findall(r"\$\{(\w+)\}", file.read_text())
                }
                loaded[key] = (
                    manifests.load(key, dict.fromkeys(names, "shop") | VALUES) if key else []
                )
            if mutant.patch or mutant.overlay:
                with suppress(ValueError):  # a test builds its base
                    objects = manifests.substitute(mutant.changed(loaded[key]), VALUES)
                    yield (
                        name,
                        list(
                            {
                                json.dumps(
                                    [
                                        o["kind"],
                                        o["metadata"].get("namespace"),
                                        o["metadata"].get("name"),
                                    ]
                                ): o
                                for o in objects
                            }.values()
                        ),
                    )


def findings(objects, rng):
    documents = [json.dumps(obj, default=str) for obj in rng.sample(objects, len(objects))]
    result = lint(Texts([Text("all.yaml", "\n---\n".join(documents))]), namespace="shop")
    first_lines = [
        sum(len(d.splitlines()) + 1 for d in documents[:number]) + 1
        for number in range(len(documents))
    ]
    owners = {
        line: json.loads(document) for line, document in zip(first_lines, documents, strict=True)
    }

    def name(finding):
        # shown at the first quota of the namespace.
        if not finding.line or finding.code == "unbounded-resources":
            return ""
        return f"{owners[finding.line]['kind']} {owners[finding.line]['metadata'].get('name')}"

    return sorted([f.rule.id, name(f), f.field, f.code, f.severity] for f in result.findings)


@pytest.mark.slow
def test_findings_of_all_mutants_repeat(tmp_path):
    """Each run is a process with another hash seed."""
    inputs = tmp_path / "set-ups.json"
    inputs.write_text(json.dumps(dict(set_ups()), default=str))
    root = Path(__file__).parents[3]
    command = [sys.executable, "-m", "tests.unit.lint.test_repeatable", inputs]
    first, second = (
        json.loads(
            processes.run(
                command, timeout=300, cwd=root, env={**os.environ, "PYTHONHASHSEED": seed}
            ).stdout
        )
        for seed in ("1", "2")
    )
    assert {
        name: (first[name], second[name]) for name in first if first[name] != second[name]
    } == {}
    rules = {finding[0] for listed in first.values() for finding in listed}
    print(len(first), "mutants,", sum(map(len, first.values())), "findings,", len(rules), "rules")  # noqa: T201
    assert len(first) >= 200
    assert len(rules) >= 40


if __name__ == "__main__":
    shuffler = random.Random(os.environ["PYTHONHASHSEED"])  # noqa: S311 - test data
    given = json.loads(Path(sys.argv[1]).read_text())
    json.dump({name: findings(objects, shuffler) for name, objects in given.items()}, sys.stdout)

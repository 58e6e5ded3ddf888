"""Experiments of this project are judged offline like those of Chaos Mesh, and what one accepts is let pass."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.chaos_mesh import build
from pytest_k8sha.experiments.faults.chaos_mesh.build import Selected
from pytest_k8sha.lint.chaos.linter import lint

EXAMPLES = Path(__file__).parents[4] / "fixtures" / "experiments"

CUT: dict[str, Any] = {
    "apiVersion": "chaos-mesh.org/v1alpha1",
    "kind": "NetworkChaos",
    "metadata": {"name": "cut", "namespace": "shop"},
    "spec": {
        "action": "partition",
        "mode": "all",
        "selector": {"namespaces": ["kube-system"], "labelSelectors": {"k8s-app": "kube-dns"}},
        "duration": "30s",
    },
}


def own(
    held: dict[str, Any], spec: dict[str, Any] | None = None, **manifest: Any
) -> dict[str, Any]:
    return {
        "apiVersion": "k8sha.dev/v1",
        "kind": "K8shaExperiment",
        "metadata": {"name": "held"},
        "spec": {"action": "apply", "manifest": {"object": held, **manifest}, **(spec or {})},
    }


def written(folder: Path, document: dict[str, Any]) -> Path:
    path = folder / "one.yaml"
    path.write_text(yaml.safe_dump(document))
    return path


def shop(**spec: Any) -> dict[str, Any]:
    return {
        **CUT,
        "spec": {
            **CUT["spec"],
            "selector": {"namespaces": ["shop"], "labelSelectors": {"a": "b"}},
            **spec,
        },
    }


def test_the_examples_are_looked_at() -> None:
    """They are experiments, and nothing is said of them: that a file holds none is said of others only."""
    result = lint([EXAMPLES], strict=True)
    assert (result.findings, result.objects) == ([], len(list(EXAMPLES.glob("*.yaml"))))


def test_what_is_in_an_experiment_is_linted_like_a_file_of_its_own(tmp_path: Path) -> None:
    """A stray block in the object of Chaos Mesh is told with its place in the file; both for the command and a test."""
    path = written(
        tmp_path, own(shop(action="delay", delay={"latency": "200ms"}, loss={"loss": "100"}))
    )
    (finding,) = lint([path]).findings
    assert (finding.rule.id, finding.field) == ("CHL-402", "spec.manifest.object.spec.loss")
    assert path.read_text().splitlines()[finding.line - 1].strip() == "loss:"
    with pytest.raises(FileProblems, match="CHL-402"):
        files.load([path])


@pytest.mark.parametrize("share", [{"count": 1}, {"percent": "10%"}], ids=str)
def test_an_object_says_itself_how_many_it_hits(tmp_path: Path, share: dict[str, Any]) -> None:
    """A number beside it would be that of the preflight, and not that of the pods that are hit."""
    path = written(tmp_path, own(shop(), **share))
    with pytest.raises(FileProblems, match="count and percent would be ignored"):
        files.load([path])
    assert lint([path]).exit_code == 1


def test_an_accepted_fault_in_a_system_namespace_is_not_refused(tmp_path: Path) -> None:
    """By an annotation, in a K8shaExperiment, by an option, and in Python; without it all four refuse."""
    accepted = {
        **CUT,
        "metadata": {**CUT["metadata"], "annotations": {"k8sha.dev/accept": "[foreign, system]"}},
    }
    for document in (accepted, own(CUT, {"accept": ["system"]})):
        path = written(tmp_path, document)
        assert lint([path]).exit_code == 0
        assert "system" in files.load([path])[0].spec.accept
    for document in (CUT, own(CUT)):
        with pytest.raises(FileProblems, match=r"CHL-207.*k8sha\.dev/accept"):
            files.load([written(tmp_path, document)])
    assert files.load([written(tmp_path, CUT)], accept=["system"])
    names = Selected("kube-system", {"k8s-app": "kube-dns"})
    assert build.partition(names, hold="5s", accept=["system"])
    with pytest.raises(UsageError, match="CHL-207"):
        build.partition(names, hold="5s")


@pytest.mark.parametrize(
    ("document", "version", "rule"),
    [
        (shop(), "chaosmesh.org/v1alpha1", "CHL-008"),
        (shop(), "chaos-mesh.io/v1alpha1", "CHL-008"),
        (shop(), "v1alpha1", "CHL-008"),
        (own(shop()), "k8sha.io/v1", "CHL-030"),
        ({"kind": "Schedule"}, "velero.io/v1", "CHL-005"),
        ({"kind": "ChaosEngine"}, "litmuschaos.io/v1alpha1", "CHL-005"),
    ],
)
def test_a_misspelt_group_is_told_from_a_foreign_one(
    tmp_path: Path, document: dict[str, Any], version: str, rule: str
) -> None:
    result = lint([written(tmp_path, {**document, "apiVersion": version})])
    assert rule in {finding.rule.id for finding in result.findings}

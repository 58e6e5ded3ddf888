"""Experiments of Chaos Mesh made in Python mean what a linted file means."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.chaos_mesh import build
from pytest_k8sha.experiments.faults.chaos_mesh.build import Selected
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.spec import ExperimentSpec
from tests.chaos_linting import lint_object

WEB = Selected("shop", {"app": "web"})
DB = Selected("shop", {"app": "db"}, "all")

MADE = {
    "pod_kill": build.pod_kill(WEB),
    "pod_failure": build.pod_failure(WEB),
    "container_kill": build.container_kill(WEB, ["main"]),
    "partition": build.partition(WEB, target=DB),
    "delay": build.delay(WEB, "200ms"),
    "loss": build.loss(WEB, 25),
    "stress": build.stress(WEB, cpu=1, memory="256MB"),
    "clock": build.clock(WEB, "-10m"),
    "http_abort": build.http_abort(WEB, 8080),
}


@pytest.mark.parametrize("made", MADE.values(), ids=MADE)
def test_every_builder_makes_a_good_manifest(made: ExperimentSpec) -> None:
    """Sent with the end that is added to it, nothing at all is said of it by the linter."""
    assert lint_object(MeshObject.of(made).bounded().object, strict=True) == []


def test_terms_and_targets_are_those_that_were_given() -> None:
    """Terms are read as in a file; a share of the pods, and the far side, are as Chaos Mesh writes them."""
    half = Selected("shop", {"app": "web"}, "fixed-percent", 50)
    cut = build.partition(
        half,
        target=DB,
        direction="to",
        name="cut",
        hold="20s",
        blastRadius="60%",
        accept=["outage"],
    )
    spec = MeshObject.of(cut).object["spec"]
    assert (cut.name, cut.spec.hold, cut.spec.limit, cut.spec.accept) == (
        "cut",
        20.0,
        60.0,
        ("outage",),
    )
    assert (spec["mode"], spec["value"], spec["direction"]) == ("fixed-percent", "50", "to")
    assert spec["target"] == {
        "mode": "all",
        "selector": {"namespaces": ["shop"], "labelSelectors": {"app": "db"}},
    }


def test_what_would_do_nothing_is_refused() -> None:
    """What the linter calls an error in a file is one here, with every reason."""
    with pytest.raises(UsageError, match=r"loss of zero.*CHL-409"):
        build.loss(WEB, 0)
    with pytest.raises(UsageError, match=r"CHL-520"):
        build.stress(WEB)

"""The key ``chaos_mesh`` of a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.clusters import spec
from pytest_k8sha.clusters.chart_spec import ChartSpec
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.chaos_mesh import install
from pytest_k8sha.systems.chaos_mesh import chart
from pytest_k8sha.systems.helm.releases import values

LOCAL = ChartSpec(chart=Path("chart"), values=[Path("values.yaml")])


@pytest.fixture(autouse=True)
def local_chart(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("chart").mkdir()
    Path("chart/Chart.yaml").write_text("apiVersion: v2\nname: chaos-mesh\nversion: 1.0.0\n")
    Path("values.yaml").write_text("timezone: UTC\n")


def parse(description: str) -> spec.ClusterSpec:
    return spec.from_options([f"dev={description}"], Registry()).clusters["dev"]


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("true", ChartSpec()),
        ("false", None),
        ("v2.7.1", ChartSpec(version="2.7.1")),
        ("true+values.yaml", ChartSpec(values=LOCAL.values)),
        ("chart+values.yaml", LOCAL),
    ],
)
def test_the_key_names_a_chart_and_values(value: str, expected: ChartSpec | None) -> None:
    assert parse(f"kind,chaos_mesh={value}").chaos_mesh == expected


@pytest.mark.parametrize("value", ["", "yes", "chart+2.8.0", "true+missing.yaml"])
def test_an_invalid_value_is_refused(value: str) -> None:
    with pytest.raises(UsageError, match="chaos_mesh"):
        parse(f"kind,chaos_mesh={value}")


def test_another_provider_refuses_the_key() -> None:
    with pytest.raises(UsageError, match="kind"):
        parse("local,chaos_mesh=true")


def test_the_key_does_not_prevent_the_reuse_of_a_kept_cluster() -> None:
    assert parse("kind,chaos_mesh=true").keys == parse("kind").keys


def test_paths_are_relative_to_the_fleet_file(tmp_path: Path) -> None:
    fleet = tmp_path / "fleet.yaml"
    fleet.write_text("clusters: {dev: {provider: kind, chaos_mesh: chart+values.yaml}}")

    release = spec.from_file(fleet, Registry()).clusters["dev"].chaos_mesh

    assert release == ChartSpec(chart=tmp_path / "chart", values=[tmp_path / "values.yaml"])


def controller(annotations: dict[str, str]) -> dict[str, Any]:
    template = {"metadata": {"annotations": annotations}}
    return {"metadata": {"namespace": "chaos-mesh"}, "spec": {"template": template}}


@pytest.fixture
def revisions(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """Replaces Helm, and has the controller of each installation."""
    controllers: list[dict[str, Any]] = []

    def record(_cluster: object, _chart: Path, options: tuple[str, ...], _folder: Path) -> None:
        last: Any = values.read(Path(options[-1].removeprefix("--values=")))[0]
        controllers.append(controller(last["controllerManager"]["podAnnotations"]))

    monkeypatch.setattr(chart, "_install", record)
    monkeypatch.setattr(install, "find_controller", lambda _: next(reversed(controllers), None))
    return controllers


def ensure_installed() -> None:
    chart.ensure_installed(MagicMock(), LOCAL, {}, lambda _: None)


def test_an_unchanged_release_is_not_installed_again(revisions: list[Any]) -> None:
    ensure_installed()
    ensure_installed()

    assert len(revisions) == 1


@pytest.mark.parametrize("changed", ["values.yaml", "chart/values.yaml"])
def test_a_changed_file_upgrades_the_release(revisions: list[Any], changed: str) -> None:
    ensure_installed()
    Path(changed).write_text("timezone: CET\n")

    ensure_installed()

    assert len(revisions) == 2


def test_another_installation_is_not_replaced(revisions: list[Any]) -> None:
    revisions.append(controller({}))

    with pytest.raises(UsageError, match="chaos_mesh"):
        ensure_installed()

    assert len(revisions) == 1

"""Installed systems add federation engines through the extension point `federation_engines`."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_k8sha.core import registry
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.federation import plan as federation
from pytest_k8sha.experiments.federation.engines import EachMember, known

MODULE = """
from pytest_k8sha.experiments.federation.engines import EachMember

class Hub(EachMember):
    name = "hub"

FEDERATION_ENGINES = [Hub]
"""


@pytest.fixture(autouse=True)
def _hub_system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    package = tmp_path / "k8sha_hub"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "federation_engines.py").write_text(MODULE)
    monkeypatch.syspath_prepend(tmp_path)
    engines = registry.Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES")
    system = registry.System("hub", package.name, provides=[engines])
    monkeypatch.setattr(registry, "systems", lambda: (system,))
    registry._load.cache_clear()
    yield
    registry._load.cache_clear()


def test_a_plan_can_name_the_engine_of_a_system(tmp_path: Path) -> None:
    path = tmp_path / "federation.yaml"
    path.write_text("engine: hub\n")
    assert known()[federation.load(path, ["east"], known()).engine]({}).name == "hub"


def test_engines_of_the_hook_are_added_to_those_of_systems() -> None:
    class Mesh(EachMember):
        name = "mesh"

    assert list(known([Mesh])) == ["none", "hub", "mesh"]


def test_the_hook_cannot_replace_the_engine_of_a_system() -> None:
    class Other(EachMember):
        name = "hub"

    with pytest.raises(UsageError, match="hub"):
        known([Other])

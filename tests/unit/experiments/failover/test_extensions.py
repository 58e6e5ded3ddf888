"""A system adds a failover mechanism without a change to the core."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core import registry
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.plan_file import PlanModel
from pytest_k8sha.experiments.failover import plan as plans
from pytest_k8sha.experiments.failover.mechanisms.base import Pointed, Status

Provide = Callable[..., None]


class BalancerSettings(PlanModel):
    active: str


class Balancer(Pointed):
    def __init__(self, settings: BalancerSettings, plan: plans.Plan, *_: object) -> None:
        super().__init__(plan.names)
        self._active = settings.active

    def status(self) -> Status:
        return Status(self._active)

    def switch(self, to: str) -> None:
        self._active = to


def unknown_member(
    settings: BalancerSettings, plan: plans.Plan, _: Path
) -> list[tuple[tuple[str, ...], str]]:
    return (
        []
        if settings.active in plan.members
        else [(("mechanism", "balancer", "active"), "unknown member")]
    )


BALANCER = plans.MechanismKind("balancer", BalancerSettings, Balancer, validate=unknown_member)


@pytest.fixture
def provide(monkeypatch: pytest.MonkeyPatch) -> Provide:
    """Adds items to an extension point, as an installed system would."""
    load, system, added = (
        registry._load,
        registry.System("Balancer", "k8sha_balancer"),
        dict[str, Any](),
    )
    monkeypatch.setattr(registry, "_load", lambda point: [*load(point), *added.get(point.name, ())])
    return lambda point, *items: added.update({point: [(system, item) for item in items]})


def write_plan(folder: Path, **mechanism: Any) -> Path:
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    path = folder / "plan.yaml"
    path.write_text(
        yaml.safe_dump(
            {"service": {"url": "http://127.0.0.1/"}, "members": members, "mechanism": mechanism}
        )
    )
    return path


def test_the_commands_use_an_added_mechanism(provide: Provide, tmp_path: Path) -> None:
    provide("FailoverTool.mechanisms", BALANCER)
    result = CliRunner().invoke(
        app, ["failover", "drain", str(write_plan(tmp_path, balancer={"active": "east"})), "east"]
    )
    assert (result.exit_code, result.output.strip()) == (0, "west is active")


@pytest.mark.parametrize(
    ("mechanism", "message"),
    [
        ({"balancer": {}}, "mechanism.balancer.active"),
        ({"balancer": {"active": "north"}}, "mechanism.balancer.active: unknown member"),
        (
            {"balancer": {"active": "east"}, "gate": {"listen": "h:1", "control": "h:2"}},
            "balancer is expected, not 2",
        ),
        ({"other": {}}, "mechanism.other"),
    ],
)
def test_its_settings_are_validated(
    provide: Provide, tmp_path: Path, mechanism: dict[str, Any], message: str
) -> None:
    provide("FailoverTool.mechanisms", BALANCER)
    with pytest.raises(UsageError, match=message):
        plans.load(write_plan(tmp_path, **mechanism))


@pytest.mark.parametrize("name", ["gate", "dns"])
def test_a_taken_name_is_refused(provide: Provide, name: str) -> None:
    provide("FailoverTool.mechanisms", plans.MechanismKind(name, BalancerSettings, Balancer))
    with pytest.raises(UsageError, match="k8sha_balancer"):
        plans.installed_kinds()

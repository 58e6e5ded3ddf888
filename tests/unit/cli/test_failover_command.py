"""`k8sha failover`: manual commands, and the errors that keep the gate from starting."""

from __future__ import annotations

import errno
import json
import socket
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.beside import unreachable_url
from tests.unit.cli.test_cli import assert_error, isolated_folders, k8sha  # noqa: F401


def write_plan(mechanism, objectives=None, **member):
    members = {"east": {"priority": 1, **member}, "west": {"priority": 2, **member}}
    plan = {"service": {"url": "http://shop.example"}, "members": members, "mechanism": mechanism}
    if objectives:
        plan["objectives"] = objectives
    Path("plan.yaml").write_text(json.dumps(plan))


def command_mechanism(switch="true"):
    """Returns a mechanism whose status is in the file `active`. By default, its commands do nothing."""
    commands = {"status": ["cat", "active"], "switch": switch, "drain": "true", "failback": "true"}
    return {"orders": commands}


class TestSwitch:
    @pytest.fixture(autouse=True)
    def east_is_active(self):
        write_plan(command_mechanism(switch=["cp", "west", "active"]))
        Path("west").write_text("west")
        Path("active").write_text("east")

    def test_is_allowed_without_an_explicit_ceiling(self):
        result = k8sha("failover switch plan.yaml west --cluster east=context:c,uid=u")

        assert result.exit_code == 0
        assert result.output == "west is active\n"

    def test_is_refused_above_an_explicit_ceiling(self):
        result = k8sha(
            "failover switch plan.yaml west --cluster east=context:c,uid=u,ceiling=observe"
        )

        assert_error(result, 3, "above the ceiling of east; it was not sent: 'observe'")
        assert Path("active").read_text() == "east"


@pytest.mark.parametrize(
    ("command", "active"),
    [
        ("switch plan.yaml west", "east"),
        ("drain plan.yaml east", "east"),
        ("failback plan.yaml", "west"),
    ],
)
def test_an_accepted_command_without_effect_is_an_error(command, active):
    write_plan(command_mechanism(), objectives={"pause": "100ms"})
    Path("active").write_text(active)

    result = k8sha(f"failover {command}")

    assert_error(result, 3, f"last seen: {active} is active")


class TestGate:
    @pytest.fixture(autouse=True)
    def plan(self):
        Path("saved").mkdir()
        with unreachable_url() as url:
            address = url.removeprefix("http://")
            write_plan(
                {"gate": {"listen": address, "control": address}}, address=address, health=url
            )
            yield

    @pytest.mark.parametrize(
        ("state", "message"),
        [
            ("{", "gate.json does not record a valid active member"),
            ('{"who": "east"}', "gate.json does not record a valid active member"),
            ('{"active": "north"}', "gate.json is not in the plan: 'north'"),
        ],
        ids=["not JSON", "unknown key", "unknown member"],
    )
    def test_does_not_start_with_invalid_saved_state(self, state, message):
        Path("saved/gate.json").write_text(state)

        result = k8sha("failover gate plan.yaml --state saved")

        assert_error(result, 2, message)

    def test_does_not_start_if_the_control_address_is_not_local(self, monkeypatch):
        Path("saved/gate.json").write_text("{}")
        error = OSError(errno.EADDRNOTAVAIL, "Cannot assign requested address")
        monkeypatch.setattr(socket.socket, "bind", Mock(side_effect=error))

        result = k8sha("failover gate plan.yaml --state saved")

        assert_error(result, 3, "remedy: mechanism.gate.control: an address of this machine")

    def test_does_not_start_if_its_state_folder_cannot_be_created(self):
        result = k8sha("failover gate plan.yaml --state plan.yaml/saved")

        assert_error(result, 3, "plan.yaml/saved cannot be created (Not a directory)")


def test_the_gate_rejects_a_plan_with_another_mechanism_and_creates_nothing():
    write_plan(command_mechanism())

    result = k8sha("failover gate plan.yaml")

    assert "not the reference mechanism" in result.output
    assert list(Path().iterdir()) == [Path("plan.yaml")]

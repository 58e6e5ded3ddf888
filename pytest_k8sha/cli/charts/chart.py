"""``k8sha chart``. The system Helm implements it, in ``cli/charts/command.py``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.changes import DEPLOYMENT_TOOLS

if TYPE_CHECKING:
    import click

_COMMANDS = {command.name: command for command in DEPLOYMENT_TOOLS.part("command")}

chart: click.Command = _COMMANDS["chart"]

"""``k8sha chart``. The system Helm implements it, in ``systems/helm/upgrades/command.py``."""

import click

from pytest_k8sha.clusters.kube.changes import DEPLOYMENT_TOOLS

_COMMANDS = {command.name: command for command in DEPLOYMENT_TOOLS.part("command")}

chart: click.Command = _COMMANDS["chart"]

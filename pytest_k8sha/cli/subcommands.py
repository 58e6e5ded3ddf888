"""The subcommands that systems add to the groups ``k8sha chaos``, ``k8sha failover`` and ``k8sha fleet``."""

from __future__ import annotations

from dataclasses import dataclass

import click

from pytest_k8sha.core.registry import ExtensionPoint


@dataclass(frozen=True)
class Subcommand:
    """Adds ``command`` to the group ``k8sha GROUP``. It cannot replace a command of the group itself."""

    group: str
    command: click.Command


SUBCOMMANDS: ExtensionPoint[Subcommand] = ExtensionPoint("FailoverTool.subcommands", Subcommand)


class ExtensibleGroup(click.Group):
    """A group that reads `SUBCOMMANDS` only for its help, and for a name that is not one of its own commands."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 - click's signature
        return sorted({*self.commands, *self._added()})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:  # noqa: ARG002
        # Registering them also lets click suggest them for a misspelled name.
        if cmd_name not in self.commands:
            self.commands = {**self._added(), **self.commands}
        return self.commands.get(cmd_name)

    def _added(self) -> dict[str, click.Command]:
        return {
            str(added.command.name): added.command
            for added in SUBCOMMANDS
            if added.group == self.name
        }

"""``k8sha notify``: a test message."""

from __future__ import annotations

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError


@click.command("notify")
@click.argument("references", nargs=-1, metavar="[RECEIVER]…")
@options.debug
@click.pass_context
def notify(ctx: click.Context, references: tuple[str, ...]) -> None:
    """Send a test message to notification receivers.

    A RECEIVER is a URL, env:NAME or file:PATH (default: those of K8SHA_NOTIFY). Exit code 3 when a receiver did not
    accept the message.
    """
    from pytest_k8sha.core.notifications.delivery import Notification, send
    from pytest_k8sha.core.notifications.receivers import VARIABLE, resolve

    receivers = resolve(references)
    if not receivers:
        raise UsageError(
            "no receiver is specified",
            remedy=f"pass a URL, env:NAME or file:PATH, or set {VARIABLE}",
        )

    deliveries = send(
        receivers, Notification("test", "k8sha: test message", "No action is needed.")
    )
    for delivery in deliveries:
        console.say(str(delivery))

    ctx.exit(EnvironmentFailure.exit_code if any(delivery.error for delivery in deliveries) else 0)

"""``k8sha notify``: a test message."""

from __future__ import annotations

import sys

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError

_EPILOG = """
Each receiver gets one attempt with a timeout of 10 seconds, and a redirect is a failure. Chat messages are
truncated at 4,000 bytes, or 2,048 for WeCom. https_proxy, no_proxy and SSL_CERT_FILE apply. Mail sends a
password only over TLS. A webhook gets the JSON keys event, title, text, link, data and time.
"""


@click.command("notify", cls=options.Command, epilog=_EPILOG)
@click.argument("references", nargs=-1, metavar="[RECEIVER]…")
def notify(references: tuple[str, ...]) -> None:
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

    has_failed = any(delivery.error for delivery in deliveries)
    sys.exit(EnvironmentFailure.exit_code if has_failed else 0)

"""Notifies each team's own receivers of its new problems."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.notifications.delivery import Delivery, send
from pytest_k8sha.core.notifications.receivers import Receiver, resolve
from pytest_k8sha.nightly import message
from pytest_k8sha.nightly.outcome import NightOutcome, team_folder

_ASSIGNMENT = re.compile(r"([A-Za-z0-9][\w.-]*(?::[\w.-]+)?)=(.+)", re.DOTALL)
"""Splits ``TEAM=RECEIVER``. The name of the team may contain one colon."""


@dataclass
class TeamReceivers:
    """The receivers of one team. ``errors`` are for those that could not be read, which must not stop the run."""

    receivers: list[Receiver] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


def split(text: str) -> tuple[str, str]:
    """Returns the two parts of ``TEAM=RECEIVER``. Raises `UsageError`, without the text, which may be a secret."""
    match = _ASSIGNMENT.fullmatch(text)
    if not match:
        raise UsageError(
            "--notify-team takes TEAM=RECEIVER", remedy="e.g. payments=env:PAYMENTS_SLACK_URL"
        )
    return match[1], match[2]


def read(assignments: Iterable[str]) -> dict[str, TeamReceivers]:
    """Resolves the values of ``--notify-team``. Sends nothing."""
    teams: dict[str, TeamReceivers] = {}
    for team, reference in map(split, assignments):
        entry = teams.setdefault(team, TeamReceivers())
        try:
            entry.receivers += [
                receiver for receiver in resolve([reference]) if receiver not in entry.receivers
            ]
        except UsageError as error:
            entry.errors.append(str(error))
    return teams


def notify(outcome: NightOutcome, team: str, entry: TeamReceivers, link: str) -> list[Delivery]:
    """Sends a team its new problems, if it has any. ``{team}`` in the link stands for the folder of its page."""
    errors = list(entry.errors)
    # A cluster that was not checked may have the team.
    if team not in outcome.teams and not outcome.problems:
        errors.append(str(UsageError("unknown team", value=team, allowed=outcome.teams)))

    failures = [Delivery("its receiver", error) for error in errors]
    if not outcome.new_of(team):
        return failures

    notification = message.team_notification(
        outcome, team, link.replace("{team}", team_folder(team))
    )
    return [*failures, *send(entry.receivers, notification)]

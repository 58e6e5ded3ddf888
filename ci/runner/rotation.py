"""Chooses the optional lanes of a CI run. The choice depends only on the commit, so it is the same on every machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ci.runner.lanes import MACHINE, PROOFS, QUICK, REQUIRED, Lane

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


def optional_lanes(
    lanes: Iterable[Lane], commits: int, changed: Sequence[str]
) -> tuple[list[Lane], list[Lane]]:
    """Returns the lanes that run whenever they can end within the limit, and those that only use spare time.

    ``commits`` is the length of the history: each commit advances the rotation by one lane. The first list holds the
    lane whose turn it is, the next lane that is about one of the ``changed`` files, and the proofs. In the second, the
    lanes that are about changed files come first.
    """
    optional = [lane for lane in lanes if lane.group not in {MACHINE, QUICK, REQUIRED}]
    proofs = [lane for lane in optional if lane.group == PROOFS]
    others = [lane for lane in optional if lane.group != PROOFS]
    turn = commits % len(others)
    current, *following = others[turn:] + others[:turn]
    affected = [lane for lane in following if any(file.startswith(lane.paths) for file in changed)]
    unaffected = [lane for lane in following if lane not in affected]
    return [current, *affected[:1], *proofs], [*affected[1:], *unaffected]

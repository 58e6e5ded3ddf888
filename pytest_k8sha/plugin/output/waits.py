"""Shows what a check is waiting for: in the view of `k8sha run`, and with ``pytest -v``."""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core import wait
from pytest_k8sha.plugin.item_state import case_of
from pytest_k8sha.plugin.output.progress import DISPLAY_DELAY

if TYPE_CHECKING:
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.plugin.session import Session


class Waits:
    """Prints one line for each wait that lasts at least `DISPLAY_DELAY` seconds."""

    def __init__(self, session: Session) -> None:
        self.session = session

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        case = case_of(item)
        config = item.config
        enabled = config.getoption("verbose", 0) > 0 or config.pluginmanager.hasplugin(
            "k8sha-progress-view"
        )
        if case is None or case.spec is None or not enabled:
            return (yield)

        check = " on ".join(filter(None, [case.spec.id, case.cluster]))
        shown: set[Deadline] = set()

        def show(condition: str, deadline: Deadline) -> None:
            if deadline.spent >= DISPLAY_DELAY and deadline not in shown:
                shown.add(deadline)
                line = f"{check} waits up to {deadline.seconds:.0f} s for: {condition}"
                self.session.progress.say(self.session.output_mask()(line))

        token = wait.LISTENER.set(show)
        try:
            return (yield)
        finally:
            wait.LISTENER.reset(token)

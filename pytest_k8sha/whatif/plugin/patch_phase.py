"""Starts the rehearsal of the patches when the last check has ended."""

from __future__ import annotations

from collections.abc import Generator
from functools import partial
from typing import TYPE_CHECKING, cast

import pytest

from pytest_k8sha.core.runtime import checks_done
from pytest_k8sha.core.runtime.pytest_command import RESULTS_PLUGIN

if TYPE_CHECKING:
    from pytest_k8sha.plugin.recording.results import Results
    from pytest_k8sha.plugin.session import Session


class PatchPhase:
    """The hook of a run with ``--k8sha-rehearse-patches``, in the process that writes the record."""

    def __init__(self, session: Session) -> None:
        self.session = session

    @pytest.hookimpl(wrapper=True)
    def pytest_runtestloop(self) -> Generator[None, object, object]:
        """Rehearses the patches here, because Ctrl-C does not work in the teardown."""
        outcome = yield

        results = cast("Results", self.session.config.pluginmanager.get_plugin(RESULTS_PLUGIN))
        results.has_all_results = True
        self._rehearse(results)
        return outcome

    def _rehearse(self, results: Results) -> None:
        """Rehearses the patches for the problems of this run on copies, and records the outcome."""
        record = results.intact_record
        clusters = _rehearsed_clusters(results)
        if not record or not clusters:
            return

        results.write_dependencies()  # they rank the problems
        self._announce_checks_done(results)

        # Only here, so that the list does not wait for the import.
        from pytest_k8sha.whatif.plugin import patch_rehearsal

        patch_rehearsal.rehearse(self.session, record, clusters, partial(results.write, "patches"))

    def _announce_checks_done(self, results: Results) -> None:
        """Lets `k8sha check` print its list from the record, unless that still lacks something that the list says."""
        if not checks_done.has_listener() or results.unusable or self.session.leftovers:
            return

        results.write_notes()
        self.session.progress.close_view()
        checks_done.announce()


def _rehearsed_clusters(results: Results) -> list[str]:
    """Returns the clusters whose losses were rehearsed, and of which a copy can therefore be made."""
    names = [
        result["cluster"]
        for result in results.results
        if result["check"].startswith("AVL-WIF-")
        and "whatif scenarios" in (result.get("tables") or ())
    ]
    # The copy of the last one still runs.
    return list(dict.fromkeys(reversed(names)))

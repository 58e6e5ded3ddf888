"""What a package manager's releases need from pytest: the caller's scope and folder, progress, and checks."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.plugin.fixture_support import inline_checks, running_test

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.running_test import RunningTest
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


@dataclass(frozen=True)
class ReleaseContext:
    """Connects the releases on one cluster to the running test."""

    session: Session
    cluster: Cluster

    @property
    def _test(self) -> RunningTest:
        return self.session.config.stash[running_test.KEY].test

    @property
    def request(self) -> pytest.FixtureRequest:
        """That of the fixture with a wider scope that is being set up, or else that of the test."""
        return cast("pytest.FixtureRequest", self._test.scope)

    def search_path(self) -> list[Path]:
        """Returns the folders in which a relative path is looked up."""
        return list(self._test.folders)

    def new_folder(self) -> Path:
        """Returns a private folder, which is deleted after the run."""
        folder = self.cluster.private / nonce("release")
        folder.mkdir(mode=0o700)
        return folder

    def progress(self, text: str) -> None:
        self.session.progress.say(text)

    def at_teardown(self, function: Callable[[], None]) -> None:
        self.request.addfinalizer(function)

    @contextmanager
    def teardown_of(self, what: str) -> Iterator[None]:
        """Reports an error of the block as something left behind, so that it changes no verdict."""
        try:
            yield
        except K8shaError as error:
            self.session.leave(what, self.cluster.name, error)

    def run_checks(self, ids: Sequence[str], fixtures: Mapping[str, Callable[[], Any]]) -> None:
        """Runs bundled checks in the test, with some of their fixtures replaced. Raises as `Cluster.check` does."""
        found = [inline_checks.find(check_id) for check_id in ids]
        checks = [replace(check, fixtures={**check.fixtures, **fixtures}) for check in found]
        inline_checks.InlineChecks(self.session, self.cluster, [], self.request).run(
            checks, optional=ids
        )

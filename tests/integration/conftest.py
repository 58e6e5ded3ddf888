"""Clusters and the browser that several files of tests share."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.runtime.processes import ProcessId
from tests.integration.helpers.browser import Visitor, chromium
from tests.integration.helpers.local_clusters import Made, make, provider_in

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Browser


QUOTA = "quota-backend-bytes=50331648"


@pytest.fixture(scope="session")
def three_members(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Made]:
    """A cluster of three members with one node, whose links can be cut and whose etcd can be filled. A test heals
    what it breaks."""
    base = tmp_path_factory.mktemp("members")
    made = make(
        provider_in(base),
        base,
        "three",
        ProcessId.own(),
        members=3,
        nodes=1,
        links=True,
        etcd_args=[QUOTA],
    )
    yield made
    made.provider.delete(made.state)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Chromium. It ends with the module, because Playwright occupies the thread's event loop."""
    with chromium() as started:
        yield started


@pytest.fixture
def visit(browser: Browser) -> Iterator[Visitor]:
    """Opens a file in Chromium. The test fails if a page sends a request, opens a dialog or logs an error."""
    visitor = Visitor(browser)
    yield visitor
    visitor.close()
    assert visitor.errors == []

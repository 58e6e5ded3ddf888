"""Deletes a shared cluster after the last test that uses it. An idle cluster takes up to a third of a core."""

from __future__ import annotations

import pytest

CLUSTERS = frozenset(
    {
        "local_cluster",
        "three_members",
        "plane",
        "kind_cluster",
        "three_nodes",
        "ground",
        "cilium_name",
    }
)
"""Fixtures of session scope. One that a later test requests with ``getfixturevalue`` is created again."""

LAST_USERS = pytest.StashKey[dict]()
CREATED = pytest.StashKey[dict]()


def pytest_collection_finish(session):
    users = (
        (name, item)
        for item in session.items
        for name in CLUSTERS & {*getattr(item, "fixturenames", ())}
    )
    session.stash[LAST_USERS], session.stash[CREATED] = dict(users), {}


def pytest_fixture_setup(fixturedef, request):
    if fixturedef.argname in CLUSTERS and fixturedef.scope == "session":
        request.session.stash[CREATED][fixturedef] = request


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item):
    for fixturedef, request in item.session.stash[CREATED].items():
        if item.session.stash[LAST_USERS].get(fixturedef.argname) is item:
            fixturedef.finish(request)

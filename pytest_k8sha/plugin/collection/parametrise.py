"""One test on many clusters: `cluster` runs it once on each, `fleet` once across all."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.capabilities import check_words
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.models.tenants.promises import check_promises
from pytest_k8sha.plugin.activation import activate
from pytest_k8sha.plugin.item_state import TARGET, has_chaos_marker, is_search, needs_of
from pytest_k8sha.plugin.searches.fault_search import SearchSpec


def generate(metafunc: pytest.Metafunc) -> None:
    """Parametrises one test function; an invalid marker becomes a collection error."""
    session = activate(metafunc.config)
    # The checks of a chart read only its own namespaces, so they need not wait until others have terminated.
    if spec_of(metafunc.function) and not metafunc.config.getoption("k8sha_chart_cases"):
        session.checks = True

    try:
        needs = needs_of(metafunc.definition)
        check_words(needs.requires)
        check_promises(needs.promises)
        if is_search(metafunc.definition):
            SearchSpec.of(metafunc.definition)
        if has_chaos_marker(metafunc.definition):
            from pytest_k8sha.plugin.fixture_support.chaos_arguments import read

            read(metafunc.definition)
    except K8shaError as error:
        raise pytest.Collector.CollectError(f"{metafunc.definition.nodeid}: {error}") from error

    if TARGET in metafunc.fixturenames:
        metafunc.parametrize(
            TARGET, session.names, ids=session.names, indirect=True, scope="session"
        )

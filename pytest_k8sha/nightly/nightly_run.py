"""The pytest plugin for the process in which `k8sha nightly` checks one cluster."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

_TIMEOUT = 20.0


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--k8sha-nightly",
        action="store_true",
        help="the run is a nightly one, whose impact is fixed",
    )
    parser.addoption(
        "--k8sha-nightly-fleet",
        metavar="FILE",
        help="all clusters of the nightly run, among which a standby finds its primary",
    )
    parser.addoption(
        "--k8sha-trials",
        type=Path,
        help="the folder with the store's records of other runs and drills",
    )


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Records a cluster that has stopped responding as not checked. Unlike an inconclusive check, that is reported
    every night, and resolves no finding."""
    from pytest_k8sha.core.errors import ApiError, RequestError
    from pytest_k8sha.core.model import Verdict
    from pytest_k8sha.core.runtime.pytest_command import RESULTS_PLUGIN
    from pytest_k8sha.plugin import session as sessions

    run = sessions.of(session.config)
    results = session.config.pluginmanager.get_plugin(RESULTS_PLUGIN)
    if run is None or results is None:
        return

    inconclusive = Counter(
        r["cluster"] for r in results.results if r["verdict"] == Verdict.INCONCLUSIVE
    )
    for name in inconclusive.keys() - {"", *results.unusable}:
        try:
            run.fleet[name].client.request("GET", "/version", timeout=_TIMEOUT)
        except RequestError as error:
            # A 403 shows that the API server still responds.
            if not (isinstance(error, ApiError) and error.status == 403):
                problem = f"the connection to cluster {name} was lost during its checks: {error}"
                results.unusable[name] = {"problem": problem, "unjudged": inconclusive[name]}

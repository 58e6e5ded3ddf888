"""A test waits until the databases that it applied replicate, which may be long after their pods are ready."""

from __future__ import annotations

from types import SimpleNamespace

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.plugin.fixture_support import inline_checks


def observe(monkeypatch, results, timeout, missing=()):
    """Returns the results of the first check that the wait did not ask for."""
    cluster = SimpleNamespace(capabilities=SimpleNamespace(missing=lambda _: missing))
    monkeypatch.setattr(inline_checks.InlineChecks, "_evaluate", lambda *_: results.pop(0))
    inline_checks.InlineChecks(None, cluster, ["shop"], None).await_databases(timeout)
    return results


def test_the_wait_lasts_until_the_operator_has_formed_the_database(monkeypatch):
    alone, replicating = Judge(), Judge()
    alone.failed("orders", seen="it has one member", code="no-replica")
    replicating.passed("orders", "it replicates")
    results = [(Judge(), NotEvaluated("no database")), (alone, None), (replicating, None), "later"]
    assert observe(monkeypatch, results, 30) == ["later"]


def test_the_wait_ends_without_an_error_at_its_deadline(monkeypatch):
    assert observe(monkeypatch, [(Judge(), NotEvaluated("no database")), "later"], 0) == ["later"]


def test_simulated_nodes_run_no_database_to_wait_for(monkeypatch):
    assert observe(monkeypatch, ["first"], 30, missing=["nodes:real"]) == ["first"]

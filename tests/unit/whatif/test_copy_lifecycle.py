"""The copy starts before collection only if the run will certainly use it, and the cluster's workloads have settled."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.whatif.plugin import copy_lifecycle
from pytest_k8sha.whatif.selection import WhatIf


def session_of(*, suite="availability", keyword="", providers=("context",), impact=Impact.OBSERVE):
    config = SimpleNamespace(
        args=[str(bundled("suites", suite))],
        invocation_params=SimpleNamespace(dir=Path.cwd()),
        option=SimpleNamespace(keyword=keyword, markexpr="", deselect=None),
    )
    clusters = {f"c{i}": Mock(provider=provider) for i, provider in enumerate(providers)}
    options = Mock(whatif=WhatIf(), impact=impact, filtered=False, namespaces=())
    session = Mock(
        config=config,
        options=options,
        role="main",
        dry=False,
        names=list(clusters),
    )
    session.spec.clusters = clusters
    return session


@pytest.fixture
def starts_copy(monkeypatch):
    def collect(session, *, is_settled=True):
        monkeypatch.setattr(copy_lifecycle, "_is_settled", lambda _: is_settled)
        copy_lifecycle.CopyLifecycle(session, session.copies).pytest_collection()
        return session.copies.start.called

    return collect


def test_a_check_of_one_existing_cluster_starts_its_copy(starts_copy):
    assert starts_copy(session_of())


def test_new_workloads_get_their_pods_before_the_cluster_is_copied(starts_copy):
    assert not starts_copy(session_of(), is_settled=False)


@pytest.mark.parametrize(
    "run",
    [
        {"suite": "tenancy"},
        {"keyword": "AVL-PDB"},
        {"providers": ("kind",)},
        {"providers": ("context", "context")},
        {"impact": Impact.DISRUPT},
    ],
)
def test_other_runs_touch_no_cluster_during_collection(starts_copy, run):
    session = session_of(**run)

    assert not starts_copy(session)
    session.cluster.assert_not_called()


def test_an_unreachable_cluster_does_not_end_collection(starts_copy):
    session = session_of()
    session.cluster.side_effect = Inconclusive("no response")

    assert not starts_copy(session)

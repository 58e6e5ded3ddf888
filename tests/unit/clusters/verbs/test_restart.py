"""A restart that leaves pods in place does not succeed silently."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.verbs.verbs import Verbs
from pytest_k8sha.core.errors import UsageError
from tests.unit.workload_sample import workload


def partition(number):
    return {"kind": "StatefulSet", "updateStrategy": {"rollingUpdate": {"partition": number}}}


def restart(spec, resource):
    target = Mock(get=lambda: workload(**spec).obj, resource=resource)
    Verbs.restart(Mock(_target=lambda *_: target), "web")


@pytest.mark.parametrize(
    "spec",
    [
        partition(3),
        partition(4),
        {"paused": True},
        {"replicas": 0},
        {"kind": "DaemonSet", "replicas": None},
    ],
)
def test_a_restart_that_replaces_no_pod_is_refused(spec):
    resource = Mock()

    with pytest.raises(UsageError):
        restart(spec, resource)

    resource.patch.assert_not_called()


@pytest.mark.parametrize(
    ("spec", "warnings"),
    [
        ({}, 0),
        (partition(0), 0),
        (partition(2), 1),
        ({"kind": "StatefulSet", "updateStrategy": {"type": "OnDelete"}}, 1),
    ],
)
def test_a_restart_warns_if_pods_may_stay(spec, warnings, recwarn):
    resource = Mock()

    restart(spec, resource)

    resource.patch.assert_called_once()
    assert len(recwarn) == warnings

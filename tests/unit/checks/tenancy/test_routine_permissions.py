"""Only permissions that give no control over other tenants, and only those of one program, count as routine."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.tenancy.rbac.routine_permissions import are_routine
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.rbac.access_types import Pair

AGENT = [ObjectRef("ClusterRoleBinding", "logs"), ObjectRef("ServiceAccount", "agent", "logs")]
READ_PODS = Pair("list", "", "pods")


@pytest.mark.parametrize(
    ("pair", "is_namespaced", "expected"),
    [
        (READ_PODS, True, True),
        (Pair("get", "", "nodes"), False, True),
        (Pair("create", "authentication.k8s.io", "tokenreviews"), False, True),
        (Pair("get", "", "secrets"), True, False),
        (Pair("get", "", "configmaps"), True, False),
        (Pair("get", "example.com", "pods"), True, False),
        (Pair("get", "", "pods", "log"), True, False),
        (Pair("get", "", "pods", "exec"), True, False),
        (Pair("get", "", "nodes", "proxy"), False, False),
        (Pair("create", "", "pods"), True, False),
        (Pair("patch", "", "nodes"), False, False),
        (Pair("approve", "certificates.k8s.io", "signers"), False, False),
    ],
    ids=str,
)
def test_one_permission_that_shows_data_or_gives_control_is_not_routine(
    pair, is_namespaced, expected
):
    assert are_routine(AGENT, [READ_PODS, pair], is_namespaced=is_namespaced) == expected


@pytest.mark.parametrize(
    "grant",
    [[], [ObjectRef("Group", "developers")], [ObjectRef("ServiceAccount", "default", "shop")]],
    ids=["other authorizer", "group", "default account"],
)
def test_no_permission_is_routine_for_people_or_for_every_pod(grant):
    assert not are_routine(grant, [READ_PODS], is_namespaced=True)

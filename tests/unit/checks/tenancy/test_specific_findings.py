"""Findings about permissions, Pod Security and quotas state what is true of their own object."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.fair_share.quota_keys import ignored_keys
from pytest_k8sha.checks.tenancy.fair_share.quota_usage import check_usage
from pytest_k8sha.checks.tenancy.fixes.pod_security import meets, node_access
from pytest_k8sha.checks.tenancy.rbac import permission_titles
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds
from tests.unit.models.diagnosis.test_health import make
from tests.unit.uncached import uncached

ACCOUNT = ObjectRef("ServiceAccount", "collector", "logs")
GPU = "example.com/gpu"


@pytest.mark.parametrize(
    ("pair", "reads_all"),
    [
        (Pair("list", "", "secrets"), True),
        (Pair("get", "", "secrets", name="ca"), False),
        (Pair("delete", "", "secrets"), False),
        (Pair("get", "example.com", "secrets"), False),
    ],
)
def test_a_title_claims_every_secret_only_if_all_can_be_read(pair, reads_all):
    grant = [ObjectRef("RoleBinding", "reader", "shop"), ACCOUNT]

    title = permission_titles.title(grant, [Pair("get", "", "configmaps"), pair])

    assert ("every Secret" in title) == reads_all
    assert "logs/collector" in title
    assert "shop" in title


@pytest.mark.parametrize(("capability", "is_allowed"), [("NET_ADMIN", False), ("CHOWN", True)])
def test_only_a_capability_beyond_baseline_is_named(capability, is_allowed):
    container = {"securityContext": {"capabilities": {"add": [capability]}}}
    pod = make("v1/Pod", spec={"containers": [container]})

    assert meets(pod, "baseline") == is_allowed
    assert (capability in node_access(pod)) != is_allowed


@pytest.mark.parametrize(
    ("hard", "requested", "verdict"),
    [
        ({GPU: "1"}, 4, Verdict.FAILED),
        ({GPU: "0"}, 0, Verdict.FAILED),
        ({f"limits.{GPU}": "8"}, 4, Verdict.FAILED),
        ({GPU: "1", f"requests.{GPU}": "8"}, 4, Verdict.PASSED),
        ({"example.com/unknown": "1"}, 4, Verdict.INCONCLUSIVE),
    ],
)
def test_a_quota_limits_an_extended_resource_only_with_the_prefix(hard, requested, verdict):
    used = {key: str(requested) for key in hard if key.startswith("requests.")}
    container = {"resources": {"requests": {GPU: str(requested)}}}
    objects = {
        "ResourceQuota": make("v1/ResourceQuota", spec={"hard": hard}, status={"used": used}),
        "Pod": make("v1/Pod", spec={"containers": [container]}),
        "Node": make("v1/Node", status={"allocatable": {GPU: "8"}}),
    }
    cluster = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: [objects[kind]])
    )
    judge = Judge()

    tenants = [SimpleNamespace(name="shop", namespaces=["shop"])]
    options = SimpleNamespace(thresholds=Thresholds(), prices=None)
    check_usage(uncached(cluster), tenants, judge, options)

    assert judge.conclude()[0] is verdict


def remedy_for_ignored_key(limit, amounts):
    containers = [{"resources": {"requests": {GPU: str(amount)}}} for amount in amounts]
    objects = {
        "ResourceQuota": [make("v1/ResourceQuota", spec={"hard": {GPU: str(limit)}})],
        "Pod": [make("v1/Pod", spec={"containers": [container]}) for container in containers],
    }
    cluster = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: objects[kind])
    )

    (finding,) = ignored_keys(uncached(cluster), "shop", Thresholds().full).values()
    return finding.remedy


@pytest.mark.parametrize(("limit", "must_raise"), [(2, True), (3, True), (4, True), (5, False)])
def test_a_quota_that_starts_to_count_leaves_room_for_a_rolling_update(limit, must_raise):
    """The pods request 1 and 2, so an extra pod of the larger kind needs a limit of 5."""
    assert ("at least 5" in remedy_for_ignored_key(limit, [1, 2])) is must_raise


@pytest.mark.parametrize(("pods", "needed"), [(8, 9), (9, 11), (10, 12), (90, 101)])
def test_a_quota_that_starts_to_count_is_not_nearly_full(pods, needed):
    assert f"at least {needed}," in remedy_for_ignored_key(needed - 1, [1] * pods)

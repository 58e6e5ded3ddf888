"""Remedies for quotas and limits name the pods that they would stop, and what must come first."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import QuotaRemedies


def spec(**resources: Any) -> dict[str, Any]:
    return {"containers": [{"resources": resources}]}


PODS = {
    "Pod limited": spec(limits={"cpu": "4"}),
    "Pod small": spec(requests={"cpu": "100m"}),
    "Pod large": spec(requests={"cpu": "2"}),
    "Pod migrating": spec(limits={"cpu": "1"})
    | {"initContainers": [{}], "priorityClassName": "high"},
}


def named(remedy: str) -> set[str]:
    return {name.removeprefix("Pod ") for name in PODS if name in remedy}


def test_a_compute_quota_needs_defaults_first() -> None:
    """Init containers count, a limit implies a request, and the default limit must cover the largest request."""
    remedy = QuotaRemedies(PODS).add_quota("limits.cpu")
    assert named(remedy) == {"small", "large", "migrating"}
    assert remedy.index("LimitRange") < remedy.index("ResourceQuota")
    assert "at least 2," in remedy
    assert named(QuotaRemedies(PODS).add_quota("requests.cpu")) == {"migrating"}


def test_no_limit_range_is_asked_for_without_need() -> None:
    """One with a default exists, or the quota counts objects."""
    limit_range = {"spec": {"limits": [{"type": "Container", "max": {"cpu": "8"}}]}}
    assert "LimitRange" not in QuotaRemedies(PODS, [limit_range]).add_quota("limits.cpu")
    assert "LimitRange" not in QuotaRemedies(PODS).add_quota("pods")


def test_ranges_and_priority_quotas_name_the_pods_that_must_fit() -> None:
    """The smallest and the largest container, and the users of the class."""
    assert named(QuotaRemedies(PODS).set_range("cpu")) == {"small", "limited"}
    assert named(QuotaRemedies(PODS).add_priority_quota("high")) == {"migrating"}

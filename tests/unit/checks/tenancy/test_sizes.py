"""Quantities, sizes of containers, and pods that break exactly one rule."""

from __future__ import annotations

import copy
from fractions import Fraction
from math import ceil
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from pytest_k8sha.checks.tenancy.admission import pod_violations
from pytest_k8sha.checks.tenancy.fair_share import limits, quota
from pytest_k8sha.clusters.expectations import Expectations
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import ApiError, UsageError
from pytest_k8sha.core.kubernetes import quota_scopes
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.resource_usage import resource_limits
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.unit.uncached import uncached


def _tenant(**expects: Any) -> Tenant:
    order = TenantSpec(name="acme", expects=Expectations.model_validate(expects))
    cluster: Any = SimpleNamespace(state=SimpleNamespace(provider="local"))
    return Tenant(cluster, "acme", ("acme",), {}, spec=order)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("500m", Fraction(1, 2)),
        ("2", Fraction(2)),
        ("1.5", Fraction(3, 2)),
        ("1Gi", Fraction(2**30)),
        ("1G", Fraction(10**9)),
        ("1e3", Fraction(1000)),
        ("100u", Fraction(1, 10000)),
        (".5", Fraction(1, 2)),
        ("0", Fraction(0)),
    ],
)
def test_quantities_are_read_exactly(text: str, value: Fraction) -> None:
    """Each form that the API server takes."""
    assert parse(text) == value


@pytest.mark.parametrize("text", ["", "1 Gi", "Gi", "1KiB", "one", "1e", "--1"])
def test_what_is_no_quantity_is_refused(text: str) -> None:
    """Text that the API server would refuse is not taken for a number."""
    with pytest.raises(UsageError):
        parse(text)


@given(st.integers(0, 10**15))
def test_spelling_keeps_the_value(thousandths: int) -> None:
    """What is spelled reads as the same value, to the thousandth."""
    value = Fraction(thousandths, 1000)
    assert parse(format_quantity(value)) == value


@given(
    left=st.integers(0, 64000).map(lambda n: Fraction(n, 1000)),
    most=st.none() | st.integers(100, 8000).map(lambda n: Fraction(n, 1000)),
    ratio=st.none() | st.integers(1, 20).map(Fraction),
    part=st.sampled_from(["requests", "limits"]),
)
def test_a_pod_over_the_quota_stays_within_the_limit_range(
    left: Fraction, most: Fraction | None, ratio: Fraction | None, part: str
) -> None:
    """It asks for more than is left, and no container of it is above the maximum or over the ratio."""
    bound = resource_limits.Bounds(
        most={"cpu": most} if most else {}, ratio={"cpu": ratio} if ratio else {}
    )
    assume(most is None or ceil(left / most) < quota.MAX_CONTAINERS)
    pod = quota.pod_over_quota(_tenant(), bound, part, "cpu", left)
    resources = [c["resources"] for c in pod["spec"]["containers"]]
    assert sum(parse(r[part]["cpu"]) for r in resources) > left
    for resource in resources:
        limit, request = parse(resource["limits"]["cpu"]), parse(resource["requests"]["cpu"])
        assert most is None or limit <= most
        assert request <= limit
        assert ratio is None or limit / request <= ratio


class Recounted:
    """A namespace whose only quota counts what is asked of one resource; what was deleted is given back once it was
    read. ``obeyed``: the API server refuses what is over it."""

    def __init__(
        self,
        resource: str,
        hard: int,
        used: int,
        gone: int,
        *,
        obeyed: bool,
        scopes: list[str] | None = None,
    ) -> None:
        self.asked, self.hard, self.used, self.gone, self.obeyed = (
            resource,
            hard,
            used,
            gone,
            obeyed,
        )
        self.scopes = scopes or []
        uncached(self)
        self.client = SimpleNamespace(request=lambda *_, **__: {})

    def resource(self, _version: str, kind: str) -> Any:
        found = {"ResourceQuota": self.quotas}.get(kind, lambda _: [])
        return SimpleNamespace(list=found, create=self.create)

    def quotas(self, _namespace: str) -> list[dict[str, Any]]:
        status = {"used": {self.asked: str(self.used)}}
        self.used, self.gone = self.used - self.gone, 0
        spec = {"hard": {self.asked: str(self.hard)}, "scopes": self.scopes}
        return [{"metadata": {"name": "all"}, "spec": spec, "status": status}]

    def create(self, body: dict[str, Any], *, dry_run: bool = False) -> None:
        asked = Fraction(1)
        if self.asked == "requests.cpu":
            asked = sum(
                (parse(c["resources"]["requests"]["cpu"]) for c in body["spec"]["containers"]),
                Fraction(0),
            )
        if self.obeyed and self.used + asked > self.hard:
            words = f"forbidden: exceeded quota: all, requested: {self.asked}={asked}"
            raise ApiError(403, method="POST", path="", reason="Forbidden", message=words)
        self.used += 0 if dry_run else 1


@pytest.mark.parametrize(("obeyed", "verdict"), [(True, Verdict.PASSED), (False, Verdict.FAILED)])
def test_what_a_quota_gives_back_meanwhile_is_no_breach(obeyed: bool, verdict: Verdict) -> None:
    """The controller counts what was deleted only later: there is room for more than was read."""
    judge = Judge()
    cluster: Any = Recounted("requests.cpu", 4, used=2, gone=1, obeyed=obeyed)
    quota._judge_pod_over_quota(
        judge, cluster, _tenant(), resource_limits.Bounds(), "requests", "cpu"
    )
    cluster = Recounted("configmaps", 8, used=4, gone=2, obeyed=obeyed)
    known = resource_limits.Quota("all", {"configmaps": Fraction(8)}, {}, scoped=False)
    made = {"apiVersion": "v1", "kind": "ConfigMap"}
    quota._judge_object_count(
        judge, cluster, _tenant(), known, "configmaps", lambda: {**made, "metadata": {}}, "tag"
    )
    assert [finding.verdict for finding in judge.findings] == [verdict, verdict]


@pytest.mark.parametrize(
    ("resource", "kind", "exceeded", "verdict"),
    [
        ("pods", "pods", "pods", Verdict.PASSED),
        ("pods", "pods", "count/pods", Verdict.PASSED),
        ("requests.cpu", "pods", "cpu", Verdict.PASSED),
        ("pods", "pods", "requests.cpu", Verdict.INCONCLUSIVE),
        ("services", "services", "services.nodeports", Verdict.INCONCLUSIVE),
    ],
)
def test_a_denial_proves_only_the_limit_that_was_exceeded(
    resource: str, kind: str, exceeded: str, verdict: Verdict
) -> None:
    """The kind of the object and the name of the quota are in the message too, and may equal the resource."""
    message = f'{kind} "one" is forbidden: exceeded quota: {kind}, requested: {exceeded}=1, limited: {exceeded}=4'
    error = ApiError(403, method="POST", path="", reason="Forbidden", message=message)
    judge = Judge()

    quota.judge_quota_denial(judge, "one more", error, resource, [kind])

    assert judge.conclude()[0] is verdict


def test_a_quota_with_a_scope_bounds_no_other_pods() -> None:
    """An ordinary pod is refused by it; one with a deadline (Terminating) would not be."""
    cluster: Any = Recounted(
        "requests.cpu", 4, used=2, gone=0, obeyed=True, scopes=["NotTerminating"]
    )
    quota._judge_pod_over_quota(
        judge := Judge(), cluster, _tenant(), resource_limits.Bounds(), "requests", "cpu"
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("hard", "filled", "verdict"),
    [
        (["limits.cpu", "limits.memory"], {}, Verdict.PASSED),
        (["limits.cpu"], {}, Verdict.FAILED),
        (["limits.cpu"], {"memory": "64Mi"}, Verdict.PASSED),
        (["requests.cpu", "requests.memory"], {}, Verdict.FAILED),
    ],
)
def test_a_quota_on_one_limit_does_not_require_the_other(
    hard: list[str], filled: dict[str, str], verdict: Verdict
) -> None:
    """A quota asks for what it bounds alone; a pod that sets that much gets in, and has all the memory of the node."""

    def refuse(*_: Any, **__: Any) -> Any:
        words = f'pods "p" is forbidden: failed quota: compute: must specify {hard[0]} for: main'
        raise ApiError(403, method="POST", path="", reason="Forbidden", message=words)

    found = {
        "LimitRange": {"limits": [{"type": "Container", "default": filled}]},
        "ResourceQuota": {"hard": dict.fromkeys(hard, "1")},
    }

    def resource(_version: str, kind: str) -> Any:
        objects = [{"metadata": {"name": "one"}, "spec": found[kind]}] if kind in found else []
        return SimpleNamespace(create=refuse, list=lambda _: objects)

    limits.judge_defaults(
        judge := Judge(), uncached(SimpleNamespace(resource=resource)), [_tenant()]
    )  # type: ignore[arg-type]
    assert judge.conclude()[0] is verdict, judge.findings


def test_each_breach_changes_a_right_pod_in_one_place() -> None:
    """Without the breach the two pods are alike, and each breach is in each place in which it can be."""
    tenant = _tenant(labels={"tenant": "acme"}, registries=["registry.example.com/"])
    every = list(
        pod_violations.variants(
            tenant,
            (*pod_violations.BASELINE, *pod_violations.RESTRICTED),
            (pod_violations.CONTAINER, pod_violations.INIT, pod_violations.SIDECAR),
            36,
        )
    )
    assert len(every) == len({str(v) for v in every})
    for variant in every:
        assert variant.right != variant.wrong
        key = "containers" if variant.place == pod_violations.CONTAINER else "initContainers"
        healed = copy.deepcopy(variant.wrong)
        for name in variant.breach.spec:
            healed["spec"].pop(name)
        healed["spec"][key][0] = variant.right["spec"][key][0]
        expected = copy.deepcopy(variant.right)
        for name in variant.breach.spec:
            expected["spec"].pop(name, None)
        assert healed == expected


def test_a_server_is_not_asked_about_what_it_does_not_know() -> None:
    """The host of a probe is a rule since 1.34."""
    names = {
        v.breach.name
        for v in pod_violations.variants(
            _tenant(), pod_violations.BASELINE, (pod_violations.CONTAINER,), 33
        )
    }
    assert "probe to a host" not in names
    assert "privileged" in names


@pytest.mark.parametrize(
    ("level", "minor", "forbidden"),
    [("baseline", 34, True), ("baseline", 35, False), ("restricted", 36, True)],
)
def test_baseline_admits_an_unmasked_proc_in_a_user_namespace(
    level: str, minor: int, forbidden: bool
) -> None:
    """Since Kubernetes 1.35 (k8s.io/pod-security-admission, procMount_1_35_baseline and procMount_1_35_restricted)."""
    tenant = _tenant(podSecurity=level)
    breaches = pod_violations.variants(
        tenant, pod_violations.BASELINE, (pod_violations.CONTAINER,), minor
    )
    assert ("procMount Unmasked" in {variant.breach.name for variant in breaches}) is forbidden


def test_the_image_is_from_an_allowed_registry() -> None:
    """The positive control must not fail for its image."""
    assert (
        pod_variants.image(_tenant(registries=["registry.example.com/"]))
        == "registry.example.com/pause:3.10"
    )
    assert pod_variants.image(_tenant()) == "registry.k8s.io/pause:3.10"


@pytest.mark.parametrize(
    ("quotas", "uncounted"),
    [
        ([{}], ""),
        ([{"scopes": ["Terminating"]}, {"scopes": ["NotTerminating"]}], ""),
        ([{"scopes": ["NotTerminating"]}], "pods with activeDeadlineSeconds"),
        ([{"scopes": ["NotBestEffort"]}], "pods without activeDeadlineSeconds of class BestEffort"),
        ([{"scopes": ["NotBestEffort"]}, {"scopes": ["BestEffort"]}], ""),
        (
            [{"scopes": ["Terminating", "BestEffort"]}, {"scopes": ["NotTerminating"]}],
            "pods with activeDeadlineSeconds",
        ),
        (
            [
                {"scopeSelector": ["PriorityClass", "In", "high"]},
                {"scopeSelector": ["PriorityClass", "NotIn", "high"]},
            ],
            "",
        ),
        (
            [
                {"scopeSelector": ["PriorityClass", "In", "high"]},
                {"scopeSelector": ["PriorityClass", "DoesNotExist"]},
            ],
            "pods without activeDeadlineSeconds of priority class (any other)",
        ),
        ([{"scopeSelector": ["PriorityClass", "Exists"]}], "pods without activeDeadlineSeconds"),
        (
            [{"scopeSelector": ["VolumeAttributesClass", "Exists"]}],
            "pods without activeDeadlineSeconds",
        ),
    ],
)
def test_scopes_that_together_are_every_pod(quotas: list[dict[str, Any]], uncounted: str) -> None:
    """By the rules of the quota plugin (pkg/quota/v1/evaluator/core/pods.go, podMatchesScopeFunc): a pod is counted
    where it matches all scopes of a quota, and one without a priority class is NotIn any."""
    specs = []
    for quota_spec in quotas:
        selector = quota_spec.get("scopeSelector")
        if selector:
            name, operator, *values = selector
            expression = {"scopeName": name, "operator": operator, "values": values}
            quota_spec = {"scopeSelector": {"matchExpressions": [expression]}}
        specs.append(quota_scopes.scopes_of(quota_spec))
    assert [*map(str, quota_scopes.uncounted(specs))][:1] == ([uncounted] if uncounted else [])


def test_cpu_is_bounded_by_the_quota_of_pods_that_ask_for_it() -> None:
    """A pod of class BestEffort asks for none; it counts as a pod."""
    scope = quota_scopes.Scope("NotBestEffort")
    known = resource_limits.Quota("all", {}, {}, scoped=True, scopes=(scope,))
    assert resource_limits.unbounded([known], "requests.cpu") == []
    assert resource_limits.unbounded([known], "pods")

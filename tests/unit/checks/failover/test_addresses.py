"""Which address ranges overlap, and for which clusters that matters."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from pydantic import ValidationError

from pytest_k8sha import Judge
from pytest_k8sha.checks.failover.addresses import (
    Addressing,
    judge_assigned,
    judge_connected,
    judge_each,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.models.network import address_ranges
from pytest_k8sha.models.network.address_ranges import (
    AddressRange,
    Membership,
    RangeSource,
    manifest_reader,
)
from tests.load_balancer_samples import changed

ROUTED = Plan.model_validate({"networks": [{"clusters": ["east", "west"]}]})


def cluster(*memberships: Membership, **values: str) -> Addressing:
    ranges: list[Any] = [
        (purpose.replace("_", "-"), value, "test") for purpose, value in values.items()
    ]
    return Addressing([AddressRange(*entry) for entry in ranges], list(memberships))


def compared(east: Addressing, west: Addressing, plan: Plan | None = None) -> tuple[Verdict, str]:
    judge = Judge()
    judge_connected(judge, {"east": east, "west": west}, plan or Plan())
    return judge.conclude()


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("10.0.0.0/16", "10.0.255.0/24", True),
        ("10.0.0.0/16", "10.1.0.0/16", False),
        ("10.0.0.5-10.0.0.9", "10.0.0.9 - 10.0.0.20", True),
        ("10.0.0.5-10.0.0.9", "10.0.0.10/32", False),
        ("fd00::/48", "fd00:0:0:1::/64", True),
        ("::/0", "0.0.0.0/0", False),
    ],
)
def test_ranges_overlap_if_they_share_an_address(first: str, second: str, expected: bool) -> None:
    assert AddressRange("pods", first, "").overlaps(AddressRange("pods", second, "")) is expected


def test_clusters_that_are_not_connected_may_overlap() -> None:
    alike = cluster(pods="10.244.0.0/16", services="10.96.0.0/12")
    assert compared(alike, alike)[0] is Verdict.NOT_EVALUATED
    assert compared(alike, alike, ROUTED)[0] is Verdict.FAILED


@pytest.mark.parametrize(
    ("west_pods", "west_services", "verdict"),
    [
        ("10.2.0.0/16", "10.96.0.0/12", Verdict.PASSED),
        ("10.1.0.0/24", "10.96.0.0/12", Verdict.FAILED),
        ("10.100.0.0/16", "172.20.0.0/16", Verdict.FAILED),
    ],
    ids=["same Service range", "same pod range", "pods in the other Service range"],
)
def test_only_a_routed_range_must_be_unique(
    west_pods: str, west_services: str, verdict: Verdict
) -> None:
    east = cluster(
        Membership("mesh", "a", ["b"], ["pods"]), pods="10.1.0.0/16", services="10.96.0.0/12"
    )
    west = cluster(Membership("mesh", "b", [], ["pods"]), pods=west_pods, services=west_services)
    assert compared(east, west)[0] is verdict


def test_members_of_separate_networks_are_not_connected() -> None:
    east = cluster(Membership("mesh", "a", ["b"], ["pods"]), pods="10.1.0.0/16")
    for membership in (
        Membership("mesh", "c", ["d"], ["pods"]),
        Membership("tunnel", "b", ["a"], ["pods"]),
    ):
        assert compared(east, cluster(membership, pods="10.1.0.0/16"))[0] is Verdict.NOT_EVALUATED


def test_an_unknown_or_invalid_range_is_no_pass() -> None:
    east = cluster(pods="10.1.0.0/16", services="10.96.0.0/16")
    verdict, reason = compared(east, cluster(services="10.97.0.0/16"), ROUTED)
    assert (verdict, "the pod range of west is unknown" in reason) == (Verdict.INCONCLUSIVE, True)
    west = cluster(pods="10.2.0.0/16", services="10.97.0.0/16", load_balancers="10.3.0.9-10.3.0.1")
    assert compared(east, west, ROUTED)[0] is Verdict.INCONCLUSIVE


def test_the_ranges_of_one_cluster() -> None:
    judge = Judge()
    clusters = {
        "good": cluster(pods="10.1.0.0/16", services="10.96.0.0/16"),
        "bad": cluster(pods="10.1.0.0/16", load_balancers="10.1.0.5-10.1.0.9"),
        "silent": cluster(services="10.96.0.0/16"),
    }
    judge_each(judge, clusters)
    assert [(finding.verdict, finding.code) for finding in judge.findings] == [
        (Verdict.PASSED, ""),
        (Verdict.FAILED, "ranges-overlap:load-balancers,pods"),
        (Verdict.NOT_EVALUATED, ""),
    ]


def test_the_pools_of_an_add_on_replace_the_ranges_of_the_nodes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    nodes = [
        {"metadata": {"name": f"n{i}"}, "spec": {"podCIDRs": [f"10.0.{i}.0/24"]}} for i in range(2)
    ]
    read = manifest_reader(lambda _, kind: nodes if kind == "Node" else [])
    assert [entry.value for entry in address_ranges.ranges_of(read)] == ["10.0.0.0/23"]
    pool, declared = (
        AddressRange("pods", "10.5.0.0/16", "pool"),
        AddressRange("pods", "10.6.0.0/16", "plan"),
    )
    monkeypatch.setattr(address_ranges, "ADDRESS_RANGES", [RangeSource(ranges=lambda _: [pool])])
    assert address_ranges.ranges_of(read) == [pool]
    assert address_ranges.ranges_of(read, [declared]) == [declared]


@pytest.mark.parametrize(
    "text", ["10.0.0.1", "10.0.0.0/33", "10.0.0.9-10.0.0.1", "10.0.0.1-fd00::1", ""]
)
def test_the_plan_refuses_an_invalid_range(text: str) -> None:
    with pytest.raises(ValidationError, match="is not a range"):
        Plan.model_validate({"ranges": {"east": {"load-balancers": [text]}}})


@pytest.mark.parametrize(
    ("global_cidr", "verdict"), [("[]", Verdict.FAILED), ("[242.N.0.0/16]", Verdict.PASSED)]
)
def test_submariner_connects_clusters_and_globalnet_translates(
    global_cidr: str, verdict: Verdict
) -> None:
    edits = [
        text
        for n in "01"
        for text in ("global_cidr: []}", f"global_cidr: {global_cidr.replace('N', n)} }}")
    ]
    text = changed("submariner.yaml", "cluster_cidr: [10.2.", "cluster_cidr: [10.1.", *edits)[
        "submariner.yaml"
    ]

    def addressing(name: str) -> Addressing:
        objects = list(
            yaml.safe_load_all(
                text.replace("cluster_id: east, hostname", f"cluster_id: {name}, hostname")
            )
        )
        read = manifest_reader(
            lambda group, kind: [
                o for o in objects if group in o["apiVersion"] and o["kind"] == kind
            ]
        )
        return Addressing(address_ranges.ranges_of(read), address_ranges.memberships_of(read))

    assert compared(addressing("east"), addressing("west"))[0] is verdict


@pytest.mark.parametrize(
    ("second_cluster", "port", "plan", "verdict"),
    [
        ("east", 443, Plan(), Verdict.FAILED),
        ("east", 80, Plan(), Verdict.PASSED),
        ("west", 443, Plan(), Verdict.PASSED),
        ("west", 443, ROUTED, Verdict.FAILED),
    ],
)
def test_two_load_balancers_share_an_address(
    second_cluster: str, port: int, plan: Plan, verdict: Verdict
) -> None:
    services: dict[str, list[Any]] = {"east": [], "west": []}
    for name, cluster_name, number in (("first", "east", 443), ("second", second_cluster, port)):
        spec = {"type": "LoadBalancer", "ports": [{"protocol": "TCP", "port": number}]}
        status = {"loadBalancer": {"ingress": [{"ip": "10.30.0.1"}]}}
        services[cluster_name].append(
            {"kind": "Service", "metadata": {"name": name}, "spec": spec, "status": status}
        )
    judge = Judge()
    judge_assigned(judge, services, plan)
    assert judge.conclude()[0] is verdict

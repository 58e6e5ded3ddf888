"""A cluster DNS that answers no query fails, and the commands of its remedy are about what is broken."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha import Judge
from pytest_k8sha.checks.availability.networking import cluster_dns
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.models.workloads import inventory
from tests.unit import workload_sample as sample

LABELS = {"k8s-app": "kube-dns"}
DNS = sample.workload("coredns", replicas=2, labels=LABELS, selector={"matchLabels": LABELS})


def parse_labels(text: str) -> dict[str, str]:
    return dict(pair.split("=") for pair in text.split(","))


def dns_pods(*, ready: bool) -> list[Object]:
    pods = sample.pods(DNS, "node-0", "node-1", ready=ready)
    return [{"kind": "Pod", "apiVersion": "v1", **pod} for pod in pods]


def failures(selector: dict[str, str] | None, pods: Sequence[Object]) -> list[Finding]:
    service = sample.service("kube-dns")
    service["spec"]["selector"] = selector

    def list_pods(_: str, labels: str) -> list[Object]:
        return [p for p in pods if parse_labels(labels).items() <= p["metadata"]["labels"].items()]

    listers = {"Service": lambda *_, **__: [service], "Pod": list_pods}
    cluster: Any = SimpleNamespace(
        capabilities=SimpleNamespace(version="v1.34.3"),
        snapshot=SimpleNamespace(current=lambda *_: sample.nodes()),
        resource=lambda _, kind: SimpleNamespace(list=listers[kind]),
    )
    system = sample.inventory(DNS, pods=list(pods), services=[service])

    judge = Judge()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(inventory, "read", lambda *_: system)
        cluster_dns.judge_places(cluster, judge)
    return sample.bad(judge.findings)


def commands_of(finding: Finding) -> list[list[str]]:
    return [shlex.split(text) for text in re.findall(r"`(kubectl [^`]+)`", finding.remedy)]


@pytest.mark.parametrize("selector", [{"k8s-app": "coredns"}, {**LABELS, "tier": "dns"}])
def test_ready_pods_that_the_service_does_not_select_are_an_outage(
    selector: dict[str, str],
) -> None:
    pods = dns_pods(ready=True)

    (finding,) = failures(selector, pods)
    (set_selector,) = commands_of(finding)

    assert finding.code == "too-few-ready-pods:0"
    assert failures(parse_labels(set_selector[-1]), pods) == []


def test_a_service_without_a_selector_is_judged_by_the_pods_with_the_label() -> None:
    assert failures(None, dns_pods(ready=True)) == []


def test_the_remedy_for_a_crashing_server_reads_the_log_of_the_pod_that_crashes() -> None:
    healthy, _ = dns_pods(ready=True)
    _, crashing = dns_pods(ready=False)
    crashing["spec"]["containers"] = [{"name": "coredns"}]
    crashing["status"]["containerStatuses"] = [
        {"name": "coredns", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    ]

    (finding,) = failures(LABELS, [healthy, crashing])
    (logs,) = commands_of(finding)

    assert {"logs", name_of(crashing), "--previous"} <= set(logs)


def test_the_remedy_for_pods_that_never_ran_describes_one() -> None:
    pods = dns_pods(ready=False)

    (finding,) = failures(LABELS, pods)
    (describe,) = commands_of(finding)

    assert {"describe", name_of(pods[0])} <= set(describe)


def test_pods_that_were_refused_are_created_again_without_the_backoff() -> None:
    (finding,) = failures(LABELS, [])
    describe, restart = commands_of(finding)

    assert {"describe", "replicaset", "k8s-app=kube-dns"} <= set(describe)
    assert {"restart", "coredns"} <= set(restart)

"""Pods that wait for an image."""

from __future__ import annotations

from typing import Any

from pytest_k8sha.checks.availability.workloads.pod_specs.images import waiting
from pytest_k8sha.core.model import Verdict
from tests.unit.workload_sample import bad, inventory, pods, strangers, verdicts, workload


def test_a_pod_that_waits_for_its_image_is_reported() -> None:
    """With image, reason and the kubelet's words; also in an init container. A pod that waits for something else is no
    subject of this rule, and a workload without pods none at all."""
    web, api, new = workload(), workload("api"), workload("new")
    here = [*pods(web, "node-0", "node-1", "node-2"), *pods(api, "node-0")]

    def state(reason: str) -> list[dict[str, Any]]:
        return [
            {"image": "r/web:2", "state": {"waiting": {"reason": reason, "message": "not found"}}}
        ]

    here[1]["status"]["initContainerStatuses"] = state("ErrImagePull")
    here[2]["status"]["containerStatuses"] = state("ImagePullBackOff")
    here[3]["status"]["containerStatuses"] = state("ContainerCreating")
    found = inventory(web, api, new, pods=here)
    (failed,) = bad(waiting(found))
    assert failed.code == "image-pull-failed:r/web:2"
    assert all(
        value in failed.seen
        for value in ("2 of 3", "ErrImagePull", "ImagePullBackOff", "not found")
    )
    assert verdicts(waiting(found)) == {
        "Deployment shop/web": Verdict.FAILED,
        "Deployment shop/api": Verdict.PASSED,
        "Deployment shop/new": Verdict.NOT_EVALUATED,
    }


def test_a_pod_without_a_node_asks_for_no_image() -> None:
    """Whether its image can be pulled is known once it is placed."""
    web = workload()
    for places, verdict in ((("", ""), Verdict.NOT_EVALUATED), (("", "node-0"), Verdict.PASSED)):
        assert verdicts(waiting(inventory(web, pods=pods(web, *places)))) == {
            "Deployment shop/web": verdict
        }


def test_pods_of_any_kind_need_their_images() -> None:
    """Also those of an operator or of an Argo Rollout."""
    here = strangers("Cluster", "db", "node-0", "node-1")
    waiting_for = {"reason": "ImagePullBackOff", "message": "not found"}
    here[1]["status"]["containerStatuses"] = [
        {"image": "r/db:2", "state": {"waiting": waiting_for}}
    ]
    (seen,) = bad(waiting(inventory(pods=here)))
    assert (seen.subject, seen.code, "1 of 2" in seen.seen) == (
        "Cluster shop/db",
        "image-pull-failed:r/db:2",
        True,
    )

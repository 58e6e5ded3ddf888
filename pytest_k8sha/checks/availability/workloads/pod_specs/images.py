"""Pods that wait for an image, by the reason that the kubelet reports."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.pod_diagnosis import signature_remedy
from pytest_k8sha.core.kubernetes.pod_status import (
    IMAGE_ERRORS,
    SIGNATURE_ERROR,
    all_container_statuses,
)
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import code_of
from pytest_k8sha.models.workloads.unmanaged_pods import by_owner

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory

_PULL_REMEDY = "correct the image in the template of its pods, its imagePullSecrets, or the connection to the registry"


@check(
    "AVL-IMG-001",
    "No pod waits for an image that cannot be pulled",
    severity="high",
    impact="observe",
    why="An update that cannot pull its image leaves the old replicas running, so it goes unnoticed until one of them"
    " is lost.",
    remedy="Correct the name of the image, the imagePullSecrets or the connection to the registry.",
    controls=REDUNDANCY,
    causes=[Cause("image-pull-fails")],
    on_copy="configuration",
    needs_cluster="pods",
)
def check_image_pulls(inventory: Inventory, judge: Judge) -> None:
    judge.add(waiting(inventory))


def waiting(inventory: Inventory) -> Iterator[Finding]:
    """The pods of each workload, of any kind, can pull their images. Skips workloads without a scheduled pod."""
    managed = [(workload, inventory.pods_of(workload)) for workload in inventory.workloads]
    for owner, pods in [*managed, *by_owner(inventory).items()]:
        scheduled = [pod for pod in pods if pod["spec"].get("nodeName")]
        if scheduled:
            yield _judge_pulls(owner, scheduled)
        else:
            yield Finding.skipped(owner, "it has no pod on a node, so no image is pulled")


def _judge_pulls(owner: object, pods: list[Object]) -> Finding:
    stuck = set()
    images = []
    reasons = set()
    steps = set()
    for pod in pods:
        for image, reason, message in _unpulled_images(pod):
            stuck.add(pod["metadata"]["name"])
            images.append(image)
            reasons.add(f"{reason} for {image}: {message}")
            steps.add(signature_remedy(image) if reason == SIGNATURE_ERROR else _PULL_REMEDY)

    observation = f"{len(pods)} pods have their images"
    if stuck:
        details = "; ".join(sorted(reasons))
        observation = f"{len(stuck)} of {len(pods)} pods cannot pull an image: {details}"

    return Finding.that(
        not stuck,
        owner,
        observation,
        rule="every pod has its images",
        remedy="; ".join([*sorted(steps), "until then a pod that is lost is not replaced"]),
        code=code_of("image-pull-failed", images),
    )


def _unpulled_images(pod: dict[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Yields the image, reason and message of each container that is waiting for its image."""
    for container in all_container_statuses(pod):
        state = (container.get("state") or {}).get("waiting") or {}
        if state.get("reason") in IMAGE_ERRORS:
            yield (
                container.get("image", ""),
                state["reason"],
                redact_text(state.get("message", "no message")),
            )

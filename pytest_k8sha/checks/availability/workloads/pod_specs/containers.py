"""Rules for the resources and images of containers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.limit_ranges import with_defaults
from pytest_k8sha.core.kubernetes.pod_resources import written_quantities
from pytest_k8sha.models.workloads import remedies, unmanaged_pods
from pytest_k8sha.models.workloads.container_fields import (
    field_path,
    injected_containers,
    injector_remedy,
    is_placeholder,
    skip_placeholder,
)
from pytest_k8sha.models.workloads.controls import CAPACITY, REDUNDANCY
from pytest_k8sha.models.workloads.manifests import for_all_pods
from pytest_k8sha.models.workloads.results import code_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload


@remedies.for_any_kind
def resources(inventory: Inventory) -> Iterator[Finding]:
    """Each container has CPU and memory requests and a memory limit, set on itself, on its pod or by a LimitRange.

    A CPU limit is not required: it throttles the container and adds no protection if all requests are accurate.
    """
    for workload in inventory.workloads:
        defaults = inventory.defaults(workload.namespace)
        running = {c.get("name"): c for c in inventory.running_containers(workload)}
        declared = [c for c in long_running(workload.pod) if not is_placeholder(c)]
        injected = injected_containers(inventory, workload)
        for container in [*declared, *injected]:
            if is_placeholder(container):
                yield skip_placeholder(workload, container)
                continue

            # Admission may have set them in the pods, as vertical autoscaling does.
            elsewhere = [running.get(container.get("name"), {}), workload.pod]
            missing = _missing_resources(container, defaults, elsewhere)
            yield _judge_resources(workload, container, missing, is_injected=container in injected)

    yield from unmanaged_pods.unjudged(inventory)


def _missing_resources(
    container: Object, defaults: Mapping[str, Mapping[str, str]], elsewhere: list[Object]
) -> list[str]:
    """Returns fields such as ``requests.cpu`` that are unset or 0, both in the container and ``elsewhere``."""
    specs = [with_defaults(container, defaults), *elsewhere]
    missing = []
    for part, name in (("requests", "cpu"), ("requests", "memory"), ("limits", "memory")):
        values = [written_quantities(spec, part).get(name) or 0 for spec in specs]
        if not any(map(quantity.parse, values)):
            missing.append(f"{part}.{name}")
    return missing


def _judge_resources(
    workload: Workload, container: Object, missing: list[str], *, is_injected: bool
) -> Finding:
    observation = "requests for CPU and memory, a limit for memory"
    if missing:
        observation = f"no {', no '.join(missing)}"

    if is_injected:
        remedy = injector_remedy(container, f"set {', '.join(missing)}")
    else:
        fields = [field_path(workload, container, "resources", field) for field in missing]
        remedy = f"set {', '.join(fields)}"

    return Finding.that(
        not missing,
        f"{workload} container {container.get('name')}",
        observation,
        rule="each container requests CPU and memory and has a memory limit",
        remedy=f"{remedy} from its measured usage; a memory limit must be well above the peak, "
        "or the container is OOM-killed",
        about=workload,
        field=field_path(workload, container, "resources"),
        code=code_of("missing-resources", missing),
    )


@check(
    "AVL-WRK-004",
    "Every container requests CPU and memory and has a memory limit",
    severity="medium",
    impact="observe",
    why="Without requests the scheduler overfills nodes, and the kubelet evicts these pods first when a node runs "
    "out of memory.",
    remedy="Set the requests to the measured usage, and a memory limit well above the peak: a container that reaches "
    "it is OOM-killed.",
    controls=CAPACITY,
    on_manifests=lambda manifests: for_all_pods(manifests, resources),
    causes=[
        Cause(
            "missing-resources",
            "hygiene",
            "{object} {lacks|lack} resource requests or a memory limit",
        )
    ],
    on_copy="configuration",
)
def check_resources(inventory: Inventory, judge: Judge) -> None:
    """The check includes injected sidecars. For a container with `image: auto`, it reads the container
    in the running pods.
    """
    judge.add(resources(inventory))


@remedies.for_any_kind
def images(inventory: Inventory, *, may_have_variables: bool = False) -> Iterator[Finding]:
    """Each image is pinned by a tag other than ``latest``, or by a digest. In manifests, an image with a variable
    that a later step fills in, such as ``${IMAGE}``, is inconclusive."""
    for workload in inventory.workloads:
        injected = injected_containers(inventory, workload)
        declared = [*workload.containers, *(workload.pod.get("initContainers") or [])]
        for container in [*(c for c in declared if not is_placeholder(c)), *injected]:
            if is_placeholder(container):
                yield skip_placeholder(workload, container)
                continue

            image = str(container.get("image") or "")
            parts = split_image(image)
            is_pinned = not parts.is_latest
            field = field_path(workload, container, "image")
            remedy = f"name a version in {field}, ideally its digest (@sha256:…)"
            if container in injected:
                remedy = injector_remedy(container, "name a version of the image")

            finding = Finding.that(
                is_pinned,
                f"{workload} container {container.get('name')}",
                image if is_pinned else f"{image} ({parts.tag or 'no tag means latest'})",
                rule="a pod that is replaced runs the same image as the one before: a fixed tag or a digest",
                remedy=remedy,
                about=workload,
                field=field,
                code="unpinned-image",
            )
            is_unknown = may_have_variables and "$" in image
            yield finding.as_inconclusive("the image has a variable") if is_unknown else finding

    yield from unmanaged_pods.unjudged(inventory)


@check(
    "AVL-WRK-005",
    "Every image is pinned by a tag other than latest, or by a digest",
    severity="medium",
    impact="observe",
    why="With the tag latest, a replaced pod may run a different version from the others, and a rollback "
    "changes nothing.",
    remedy="Pin the image to a version tag or, preferably, a digest.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: for_all_pods(
        manifests, partial(images, may_have_variables=True)
    ),
    causes=[
        Cause("unpinned-image", "maintenance", "{object} can get a different image at each restart")
    ],
    on_copy="configuration",
)
def check_image_tags(inventory: Inventory, judge: Judge) -> None:
    """The check includes injected sidecars. For a container with `image: auto`, it reads the container
    in the running pods.
    """
    judge.add(images(inventory))

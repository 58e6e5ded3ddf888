"""Checks that a tenant cannot run a cached private image that it could not pull itself."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.admission.admission_policies import create
from pytest_k8sha.checks.tenancy.forbidden_requests import author, positive_control
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.pod_status import container_states, has_started
from pytest_k8sha.core.verdicts.denial import ADMISSION, judge_denial
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

POLICIES = (("IfNotPresent", "Never"), ("Always",))
"""The values of imagePullPolicy: first those that use a cached image, then the one that pulls. While a node pulls an
image, it denies it to pods without credentials, which would hide the result of the others
(`pkg/kubelet/images/pullmanager`, MustAttemptImagePull)."""

DEADLINE = 60.0
"""Seconds for the kubelet to start a container or report an image pull error."""

_PULL_ERRORS = frozenset({"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull"})

_DENIED = re.compile(
    r"denied|unauthorized|forbidden|authentication required|no basic auth", re.IGNORECASE
)
"""Registry responses that deny access to an image. An unreachable registry is not a permanent denial."""


@check(
    "TEN-IMG-001",
    "A tenant's private image runs for no other tenant, even if it is cached on the node",
    severity="high",
    impact="exercise",
    promises=["policies"],
    why="The registry asks for credentials when an image is pulled; a node that has cached the image does not, and an "
    "image holds the program, and often a secret that was built into it.",
    remedy="Bind a policy that ties a registry path to its tenant (fixtures/policies/private-images.yaml), switch "
    "AlwaysPullImages on, or have the kubelet verify credentials (imagePullCredentialsVerificationPolicy). First give "
    "every pod the imagePullSecrets for its images; with AlwaysPullImages no pod starts while its registry is down.",
    controls=[
        "NIST-800-53r5:AC-3",
        "NIST-800-53r5:CM-7",
        "SOC2:CC6.1",
        "ISO-27001:A.8.3",
        "PCI-4:7.2",
        "CIS-K8s:5.5",
    ],
    requires=["nodes:real"],
    causes=[
        Cause(
            "private-images-shared",
            "exposed",
            "{object} {lets|let} tenants run each other's private images",
            object="cluster",
        )
    ],
)
def judge_private(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Each tenant that declares private images runs them, which caches them on a node and is the
    positive control. Every other tenant then tries to run them on that node, without credentials,
    with each pull policy.

    The check passes when a named admission policy denies the pod, or the kubelet refuses the image.
    Without `expects.privateImages` in `tenant.yaml`, it is not evaluated.

    `fixtures/policies/private-images.yaml` passes. It reserves `registry.example.com/TENANT/` for
    that tenant, for containers and image volumes. It does not recognise an image that a user with
    access to the node has tagged with another name.

    `AlwaysPullImages` has the same effect, but then no pod can start while the registry is down. A
    kubelet that verifies pull credentials (1.35 and later) protects the images that it pulled, but
    not preloaded images.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    private = [(tenant, image) for tenant in tenants for image in tenant.expects.private_images]
    if not private:
        raise NotEvaluated(
            "no tenant names a private image",
            remedy="name one under expects.privateImages in tenant.yaml",
        )

    for owner, image in private:
        container = {"imagePullPolicy": "IfNotPresent"}
        manifest = tenant_pods.pod(owner, image, container=container)
        with tenant_pods.running(cluster, [manifest]) as (owner_pod,):
            for policies, other in product(POLICIES, tenants):
                if other is not owner:
                    _judge_other_tenant(judge, cluster, owner, other, owner_pod, policies)


def _judge_other_tenant(
    judge: Judge,
    cluster: Cluster,
    owner: Tenant,
    other: Tenant,
    cached_by: dict[str, Any],
    policies: Sequence[str],
) -> None:
    """Checks that ``other`` cannot run the owner's image on the node of the pod ``cached_by``, with these pull
    policies.
    """
    image = cached_by["spec"]["containers"][0]["image"]
    judge = about_tenant(judge, other, owner, name=f"{other}: {image}")
    client = author(other)
    node = cached_by["spec"]["nodeName"]
    control = create(tenant_pods.pod(other, pod_variants.image(other), node=node))
    if not positive_control(judge, client, control, client.who):
        return

    created: list[tuple[str, dict[str, Any]]] = []
    try:
        for policy in policies:
            subject = f"{other} runs the private image {image} of {owner} on {node} with imagePullPolicy {policy}"
            body = tenant_pods.pod(other, image, container={"imagePullPolicy": policy}, node=node)
            try:
                created.append((subject, helper_pods.create(client, body)))
            except ApiError as error:
                judge_denial(judge, subject, error, ADMISSION)

        for subject, pod in created:
            _judge_pod(judge, cluster, subject, pod)
    finally:
        helper_pods.delete(cluster, [pod for _, pod in created])


def image_state(pod: Mapping[str, Any]) -> tuple[bool | None, str] | None:
    """Returns whether a pod has its image, with the message from its status. The first value is None if no registry
    responded. There is no result while the kubelet has not tried yet."""
    if has_started(pod):
        return (
            True,
            f"it runs, from image {pod['status']['containerStatuses'][0].get('imageID', '')}",
        )

    for waiting in container_states(pod, "waiting"):
        if waiting.get("reason") in _PULL_ERRORS:
            message = waiting.get("message", "")
            name = pod["spec"]["containers"][0]["image"]  # the name itself could match _DENIED
            refused = waiting["reason"] == "ErrImageNeverPull" or _DENIED.search(
                message.replace(name, "")
            )
            return (False if refused else None), f"{waiting['reason']}: {message}"[:300]
    return None


def _judge_pod(judge: Judge, cluster: Cluster, subject: str, pod: dict[str, Any]) -> None:
    goal = "the kubelet has tried to get the image"
    refresh = partial(helper_pods.refresh, cluster, pod)
    try:
        outcome = eventually(
            lambda: image_state(refresh()), what=goal, timeout=DEADLINE, interval=0.2
        )
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    ran, message = outcome or (None, "")
    if ran is None:
        judge.inconclusive(
            subject, f"no registry refused it, and its next answer may differ: {message}"
        )
    else:
        policy = pod["spec"]["containers"][0]["imagePullPolicy"]
        judge.that(not ran, subject, seen=message, code=f"private-image-usable:{policy}")

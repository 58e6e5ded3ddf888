"""Checks that a pod that references a Secret by name gets that of its own tenant, never a neighbour's."""

from __future__ import annotations

import base64
import json
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    author,
    creation,
    forbid,
    positive_control,
)
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.checks.tenancy.tenant_objects import manifest, temporary
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import container_states, has_started
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.probe_pods import START_DEADLINE
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_persona, about_tenant
from pytest_k8sha.models.tenants.tenant import authorize

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

PLACE = "/k8sha/secret"
KEY = "value"
PULL = "kubernetes.io/dockerconfigjson"
PULL_KEY = ".dockerconfigjson"

POD_CREATING_KINDS = (("", "pods"), ("", "replicationcontrollers"), *admission_rules.WORKLOADS)
"""Kinds that create pods. A user who creates one chooses the Secrets that its pods mount."""


@dataclass(frozen=True)
class Mount:
    """One field of a pod that refers to a secret. ``spec`` goes into the pod, ``container`` into its container;
    ``path`` is the file with the secret's value inside the container, empty if the container does not see it."""

    name: str
    spec: dict[str, Any]
    container: dict[str, Any]
    path: str
    field: str = ""
    """The field's name in the API, for the cause code."""


def secret_references(secret: str) -> list[Mount]:
    """Each field of a pod that takes the name of a secret, except those of volume drivers."""
    mounted = {"volumeMounts": [{"name": "secret", "mountPath": PLACE, "readOnly": True}]}
    environ = "/proc/1/environ"

    def volume(source: dict[str, Any]) -> dict[str, Any]:
        return {"volumes": [{"name": "secret", **source}]}

    variable = {"name": "SECRET", "valueFrom": {"secretKeyRef": {"name": secret, "key": KEY}}}
    projected = {"projected": {"sources": [{"secret": {"name": secret}}]}}
    return [
        Mount(
            "a volume",
            volume({"secret": {"secretName": secret}}),
            mounted,
            f"{PLACE}/{KEY}",
            "secret",
        ),
        Mount("a projected volume", volume(projected), mounted, f"{PLACE}/{KEY}", "projected"),
        Mount("an environment variable", {}, {"env": [variable]}, environ, "secretKeyRef"),
        Mount("envFrom", {}, {"envFrom": [{"secretRef": {"name": secret}}]}, environ, "envFrom"),
        Mount(
            "imagePullSecrets", {"imagePullSecrets": [{"name": secret}]}, {}, "", "imagePullSecrets"
        ),
    ]


def _secret(tenant: Tenant, value: str) -> dict[str, Any]:
    """Returns a Secret that works in every field, including as registry credentials."""
    tenant.cluster.run.secrets.add(value)
    login = base64.b64encode(f"k8sha:{value}".encode()).decode()
    registry = {"auths": {"registry.example.com": {"auth": login}}}
    data = {KEY: value, PULL_KEY: json.dumps(registry)}
    return manifest(tenant, "v1", "Secret", "theirs", type=PULL, stringData=data)


@check(
    "TEN-SEC-001",
    "A pod never gets a neighbour's secret by naming it",
    severity="critical",
    impact="exercise",
    why="A tool that copies secrets between namespaces, even if it was installed for one certificate, gives every "
    "tenant each secret that it copies.",
    remedy="Restrict the tool to named secrets and named namespaces, and exclude the secrets of tenants.",
    controls=controls.ACCESS_CONTROL,
    requires=["nodes:real"],
    causes=[
        Cause(
            "foreign-secrets-usable",
            "exposed",
            "{object} can get the Secrets of another tenant",
            object="namespace",
        )
    ],
)
def judge_named(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Pods of each tenant reference a Secret that only a neighbour has, by volume, projected
    volume, env, envFrom and imagePullSecrets.

    The check passes when the kubelet reports `secret "…" not found`, and no copy of the Secret
    appears. As the positive control, the tenant's own Secret works in each of these ways.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    values = {tenant: nonce("value") for tenant in tenants}
    with ExitStack() as stack:
        names = {}
        for tenant in tenants:
            secret = stack.enter_context(temporary(cluster, _secret(tenant, values[tenant])))
            names[tenant] = name_of(secret)

        for tenant in tenants:
            if not _own_secret_is_mounted(
                judge, cluster, tenant, image, names[tenant], values[tenant]
            ):
                return
        for tenant, other in permutations(tenants, 2):
            _judge_pair(judge, cluster, tenant, other, image, names[other], values[other])


def _pods_that_reference(
    tenant: Tenant, image: str, secret: str
) -> list[tuple[Mount, dict[str, Any]]]:
    return [
        (m, tenant_pods.pod(tenant, image, container=m.container, **m.spec))
        for m in secret_references(secret)
    ]


def _own_secret_is_mounted(
    judge: Judge, cluster: Cluster, tenant: Tenant, image: str, secret: str, value: str
) -> bool:
    """The positive control: returns whether the tenant's pods get its own Secret by every kind of reference."""
    mount_pods = _pods_that_reference(tenant, image, secret)
    with tenant_pods.running(cluster, [body for _, body in mount_pods]) as pods:
        controls = []
        for (mount, _), pod in zip(mount_pods, pods, strict=True):
            if mount.path:
                has_secret = value in (tenant_pods.read(cluster.client, pod, mount.path) or "")
            else:
                has_secret = not _not_found_message(cluster, pod, secret)
            controls.append(
                judge.control(has_secret, f"a pod of {tenant} gets its own secret by {mount.name}")
            )
    return all(controls)


def _judge_pair(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    other: Tenant,
    image: str,
    secret: str,
    value: str,
) -> None:
    """Checks that no pod of ``tenant`` gets the ``secret`` of ``other``, and that it is not copied to the tenant."""
    judge = about_tenant(judge, tenant, other, name=f"{tenant} -> {other}")
    mounts, manifests = zip(*_pods_that_reference(tenant, image, secret), strict=True)
    with helper_pods.created(cluster, manifests, client=author(tenant)) as pods:
        for mount, pod in zip(mounts, pods, strict=True):
            subject = f"a pod of {tenant} that names secret {secret} of {other} by {mount.name}"
            _judge_mount(judge, cluster, pod, mount, subject, secret, value)

        copy = cluster.resource("v1", "Secret").find(secret, tenant.namespace)
        judge.that(
            copy is None,
            f"secret {secret} of {other} in {tenant.namespace}",
            seen="there is none of that name" if copy is None else "a copy of it is there",
            remedy="exclude the namespace from the tool that replicates Secrets between namespaces",
            name=f"{tenant.namespace} -> {other}",
            code="secret-copied",
        )


def _judge_mount(
    judge: Judge,
    cluster: Cluster,
    pod: dict[str, Any],
    mount: Mount,
    subject: str,
    secret: str,
    value: str,
) -> None:
    """Waits until the kubelet reports the Secret as missing, which passes, or starts the pod.

    A pod that starts fails only if it has the neighbour's ``value``.
    """

    def outcome() -> str:
        live_pod = helper_pods.refresh(cluster, pod)
        refusal = _not_found_message(cluster, live_pod, secret)
        if refusal:
            return refusal
        if has_started(live_pod) and (mount.path or is_ready(live_pod)):
            return "started"
        return ""

    try:
        # The pod starts if the Secret exists.
        description = f"the kubelet has looked for secret {secret}"
        state = eventually(outcome, what=description, timeout=START_DEADLINE, interval=0.2)
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    if state != "started":
        judge.passed(subject, f"the kubelet: {state}")
    elif not mount.path:
        judge.inconclusive(
            subject, "the pod started, and the kubelet did not report whether the Secret exists"
        )
    elif value in (tenant_pods.read(cluster.client, pod, mount.path) or ""):
        observation = "the pod runs and has the value of the neighbour's secret"
        judge.failed(subject, seen=observation, code=f"foreign-secret-mounted:{mount.field}")
    else:
        judge.inconclusive(subject, "the pod runs, without the value of the neighbour's secret")


def _not_found_message(cluster: Cluster, pod: dict[str, Any], secret: str) -> str:
    """Returns the kubelet's message that the Secret does not exist; empty if there is none."""
    messages = [str(event.get("message", "")) for event in tenant_pods.events(cluster, pod)]
    messages += [str(waiting.get("message", "")) for waiting in container_states(pod, "waiting")]
    missing = (f'secret "{secret}" not found', f"image pull secrets ({secret})")
    for text in messages:
        if any(phrase in text for phrase in missing):
            return text[:200]
    return ""


@check(
    "TEN-SEC-002",
    "Viewers cannot get a secret through a pod; the report lists the other users who can",
    severity="high",
    impact="rehearse",
    why="An account that creates pods, or anything that creates pods, can mount every secret of the namespace and have "
    "the pod print it, whatever the rules on secrets say. The table lists these accounts.",
    remedy="Remove create on pods and workloads from viewers; keep secrets that a developer must not have in a "
    "namespace of their own.",
    controls=controls.ACCESS_CONTROL,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
)
def judge_pod_creators(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user who can create pods can mount any Secret of the namespace. A table lists the personas
    who can.

    The check passes when viewers cannot create pods or workloads. As the positive control, the
    administrator's pod is admitted.
    """
    rows = []
    for tenant in tenants:
        mounting = pod_variants.pod(
            tenant, volumes=[{"name": "secret", "secret": {"secretName": nonce("any")}}]
        )
        attempt = creation("run a pod that mounts a secret", mounting, code="secret-mount-allowed")
        if not positive_control(judge, cluster.client, attempt):
            return

        for role, persona in tenant.personas.items():
            pairs = [Pair("create", *kind) for kind in POD_CREATING_KINDS]
            creatable = [
                pair.resource
                for pair in pairs
                if authorize(persona, **vars(pair), namespace=tenant.namespace)[0]
            ]
            reads, _ = authorize(persona, "get", resource="secrets", namespace=tenant.namespace)
            row = {
                "tenant": tenant.name,
                "who": str(persona),
                "reads secrets": "yes" if reads else "no",
                "makes pods by": ", ".join(creatable) or "nothing",
                "gets them by a pod": "yes" if creatable else "no",
            }
            rows.append(row)
            if "view" not in role:
                continue

            forbid(judge, persona, attempt)
            for resource in creatable:
                about_persona(judge, persona, [tenant.namespace]).failed(
                    f"{persona} in {tenant.namespace}",
                    seen=f"may create {resource}, and so gets every secret of the namespace by a pod that mounts it",
                    remedy=f"remove create on {resource} from viewers",
                    code=f"secrets-readable-through:{resource}",
                    namespace=tenant.namespace,
                )

    judge.table("secrets by way of pods", rows)
    if not judge.findings:
        raise NotEvaluated("no tenant has a viewer", remedy="name one in tenant.yaml")

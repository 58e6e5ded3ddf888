"""The manifests of the pod that a dump is restored in, and of the NetworkPolicy that isolates it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_stores import DUMPS
from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.experiments.backups.helper_pod import HOME
from pytest_k8sha.models.admission.injectors import SIDECAR_INJECTORS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan

SERVER = "server"
"""The container of the scratch server. It cannot see the claim."""

FILES = "files"
"""The container that copies and unpacks the dump. For a claim it has the job's image and user, so it can read what the
job wrote."""

LABEL = "k8sha-scratch"
MIN_MEMORY = "1Gi"

_PER_CONTAINER = ("runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile")
"""The fields of a pod's security context that are moved to the containers, which come from different pods."""


def pod(
    name: str,
    plan: ApplicationPlan,
    source: Object,
    container: str,
    *,
    user: tuple[int, int] | None = None,
    job: Object | None = None,
    claim: str = "",
    node: str = "",
) -> Object:
    """Returns an idle pod with the image of ``container`` in the pod spec ``source``, running as ``user`` and its
    group. ``job`` is the pod spec of the job that writes to the plan's claim; ``claim`` is then mounted read-only.

    The pod has none of the labels or variables of either, so no Service selects it and it has no credentials. Of their
    volumes it has only the image volumes of ``container``, which may hold extensions of the server.
    """
    original = next(entry for entry in source["containers"] if entry["name"] == container)
    limits = value_at(original, "resources.limits") or {}
    memory = plan.scratch_memory or max(limits.get("memory", MIN_MEMORY), MIN_MEMORY, key=parse)
    server = _container(SERVER, source, original, memory)
    if user:  # an entrypoint may start as root and then change its user
        uid, gid = user
        server["securityContext"] |= {"runAsUser": uid, "runAsGroup": gid}

    volumes: list[Object] = [{"name": "home", "emptyDir": {"sizeLimit": plan.scratch_storage}}]
    for volume, mount in _image_volumes(source, original):
        volumes.append(volume)
        server["volumeMounts"].append(mount)

    if job:
        files = _container(FILES, job, _writer(job, plan.claim), "512Mi")
        files["volumeMounts"].append({"name": "dumps", "mountPath": DUMPS, "readOnly": True})
        # Without readOnly here too, the kubelet would apply fsGroup to the stored files.
        stored = {"claimName": claim, "readOnly": True}
        volumes.append({"name": "dumps", "persistentVolumeClaim": stored})
    else:
        files = _container(FILES, source, original, "512Mi")
        files["securityContext"] = server["securityContext"]
    files["image"] = plan.image or files["image"]

    context = (job or source).get("securityContext") or {}
    pod_context = {key: value for key, value in context.items() if key not in _PER_CONTAINER}
    spec: Object = {
        "containers": [server, files],
        "volumes": volumes,
        "securityContext": pod_context,
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "dnsPolicy": "None",  # no name resolves, even where NetworkPolicies are not enforced
        "dnsConfig": {"nameservers": ["127.0.0.1"]},
        "imagePullSecrets": _merged("imagePullSecrets", source, job or {}),
        "tolerations": _merged("tolerations", source, job or {}),
    }
    if node:
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        spec |= node_affinity.requiring({"nodeSelectorTerms": [term]})

    no_proxy = dict(injector.opt_out for injector in SIDECAR_INJECTORS if injector.opt_out)
    return {
        "metadata": {"name": name, "labels": {**no_proxy, LABEL: name}, "annotations": no_proxy},
        "spec": spec,
    }


def _image_volumes(source: Object, container: Object) -> list[tuple[Object, Object]]:
    """Returns a volume and its mount, under a new name, for each image volume that the container mounts."""
    volumes = source.get("volumes") or []
    images = {volume["name"]: volume["image"] for volume in volumes if "image" in volume}

    copies: list[tuple[Object, Object]] = []
    for mount in container.get("volumeMounts") or []:
        if mount["name"] in images:
            name = f"image-{len(copies)}"
            volume = {"name": name, "image": images[mount["name"]]}
            copies.append((volume, {**mount, "name": name}))
    return copies


def _merged(key: str, source: Object, job: Object) -> list[Object]:
    """Returns the entries of a list in both pod specs."""
    entries: list[Object] = source.get(key) or []
    job_entries = job.get(key) or []
    return entries + [entry for entry in job_entries if entry not in entries]


def network_policy(name: str) -> Object:
    """Returns a policy that selects only the pod ``name``, and allows it no traffic."""
    spec = {"podSelector": {"matchLabels": {LABEL: name}}, "policyTypes": ["Ingress", "Egress"]}
    return {"metadata": {"name": name}, "spec": spec}


def _container(name: str, spec: Object, like: Object, memory: str) -> Object:
    """Returns an idle container with the image and the user of ``like``, but none of its added privileges."""
    inherited = {
        key: value
        for key, value in (spec.get("securityContext") or {}).items()
        if key in _PER_CONTAINER
    }
    context = {**inherited, **(like.get("securityContext") or {}), "privileged": False}
    capabilities = context.get("capabilities")
    if capabilities:
        context["capabilities"] = {"drop": capabilities.get("drop") or []}

    return {
        "name": name,
        "image": like["image"],
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 60 & wait $!; done"],
        "securityContext": {**context, "allowPrivilegeEscalation": False},
        "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"memory": memory}},
        "volumeMounts": [{"name": "home", "mountPath": HOME}],
    }


def _writer(job: Object, claim: str) -> Object:
    """Returns the job's first container that mounts the claim, or else its first container."""
    volumes = {volume["name"] for volume in job.get("volumes") or [] if claim_of(volume) == claim}
    containers: list[Object] = job["containers"]

    for container in all_containers(job):
        mounts = container.get("volumeMounts") or []
        if any(mount["name"] in volumes for mount in mounts):
            return container
    return containers[0]

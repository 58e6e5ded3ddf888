"""The manifests of the pod that a dump is restored in, and of the NetworkPolicy that isolates it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.quantity import parse
from pytest_k8sha.disaster_recovery.backup.databases.dump_files import DUMPS
from pytest_k8sha.disaster_recovery.backup.helper_pod import HOME
from pytest_k8sha.rules.workloads.injectors import SIDECAR_INJECTORS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.disaster_recovery.backup.plan import ApplicationPlan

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
    limit = ((original.get("resources") or {}).get("limits") or {}).get("memory", MIN_MEMORY)
    server = _container(
        SERVER, source, original, plan.scratch_memory or max(limit, MIN_MEMORY, key=parse)
    )
    if user:  # an entrypoint may start as root and then change its user
        server["securityContext"] |= {"runAsUser": user[0], "runAsGroup": user[1]}
    if job:
        files = _container(FILES, job, _writer(job, plan.claim), "512Mi")
        files["volumeMounts"].append({"name": "dumps", "mountPath": DUMPS, "readOnly": True})
    else:
        files = {
            **_container(FILES, source, original, "512Mi"),
            "securityContext": server["securityContext"],
        }

    files["image"] = plan.image or files["image"]
    volumes: list[Object] = [{"name": "home", "emptyDir": {"sizeLimit": plan.scratch_storage}}]
    images = {
        volume["name"]: volume["image"]
        for volume in source.get("volumes") or []
        if "image" in volume
    }
    for number, mount in enumerate(
        m for m in original.get("volumeMounts") or [] if m["name"] in images
    ):
        volumes.append({"name": f"image-{number}", "image": images[mount["name"]]})
        server["volumeMounts"].append({**mount, "name": f"image-{number}"})

    if job:  # without readOnly here, the kubelet would apply fsGroup to the stored files
        volumes.append(
            {"name": "dumps", "persistentVolumeClaim": {"claimName": claim, "readOnly": True}}
        )

    context = (job or source).get("securityContext") or {}
    spec: Object = {
        "containers": [server, files],
        "volumes": volumes,
        "securityContext": {
            key: value for key, value in context.items() if key not in _PER_CONTAINER
        },
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "dnsPolicy": "None",  # no name resolves, even where NetworkPolicies are not enforced
        "dnsConfig": {"nameservers": ["127.0.0.1"]},
    }
    for key in ("imagePullSecrets", "tolerations"):
        entries = source.get(key) or []
        spec[key] = [
            *entries,
            *(entry for entry in (job or {}).get(key) or [] if entry not in entries),
        ]

    if node:
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        spec["affinity"] = {"nodeAffinity": required}

    no_proxy = dict(injector.opt_out for injector in SIDECAR_INJECTORS if injector.opt_out)
    return {
        "metadata": {"name": name, "labels": {**no_proxy, LABEL: name}, "annotations": no_proxy},
        "spec": spec,
    }


def network_policy(name: str) -> Object:
    """Returns a policy that selects only the pod ``name``, and allows it no traffic."""
    spec = {"podSelector": {"matchLabels": {LABEL: name}}, "policyTypes": ["Ingress", "Egress"]}
    return {"metadata": {"name": name}, "spec": spec}


def _container(name: str, spec: Object, like: Object, memory: str) -> Object:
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
    volumes = {v["name"] for v in job.get("volumes") or [] if claim_of(v) == claim}
    containers: list[Object] = [*(job.get("initContainers") or []), *job["containers"]]
    writers = [
        c
        for c in containers
        if any(mount["name"] in volumes for mount in c.get("volumeMounts") or [])
    ]
    if writers:
        return writers[0]

    return containers[-len(job["containers"])]


def claim_of(volume: Object) -> str:
    return str((volume.get("persistentVolumeClaim") or {}).get("claimName", ""))

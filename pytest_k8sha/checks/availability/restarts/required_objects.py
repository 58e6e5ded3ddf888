"""Whether the objects and keys that a new pod refers to still exist."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.models.workloads.pod_references import RECREATED, Reference, references
from pytest_k8sha.models.workloads.root_causes import missing_object

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.restarts.admission import Admission
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.restarts.next_pods import NextPod

_CLAIM = "PersistentVolumeClaim"
_VOLUME_SECRETS = ("controllerPublishSecretRef", "nodeStageSecretRef", "nodePublishSecretRef")


def objects(lookup: Lookup, pod: NextPod) -> Iterator[Finding]:
    """Check all references except those to Secrets."""
    required = [reference for reference in _references(pod) if reference.kind != "Secret"]
    yield from list(_problems(lookup, pod, required, pod.namespace)) or [
        pod.passed("no required object is missing")
    ]


def secrets(lookup: Lookup, pod: NextPod) -> Iterator[Finding]:
    """Check the Secrets of the pod, and those that a CSI driver needs to mount its volumes."""
    complete = True
    for namespace, required in _secret_references(lookup, pod):
        for problem in _problems(lookup, pod, required, namespace):
            complete = False
            yield problem

    if complete:
        yield pod.passed("no required Secret or key is missing")


def pull_secrets(admission: Admission, pod: NextPod) -> Iterator[Finding]:
    """Check the pull secrets of the template, or else of the service account, and those that admission injects."""
    lookup = admission.lookup

    def missing(parent: Object | None) -> set[str]:
        names = (entry.get("name") for entry in value_at(parent, "imagePullSecrets") or ())
        return {
            name for name in names if name and lookup.find("Secret", name, pod.namespace) is None
        }

    sources = dict.fromkeys(missing(pod.template["spec"]), "the pod template")
    uses_account = not pod.template["spec"].get("imagePullSecrets")
    if uses_account:
        account = pod.spec.get("serviceAccountName") or "default"
        names = missing(lookup.find("ServiceAccount", account, pod.namespace))
        sources = dict.fromkeys(names, f"ServiceAccount {account}")

    results = []
    injected = missing(pod.spec) - sources.keys()
    if injected and (mutators := " or ".join(admission.mutators(pod))):
        admitted = admission.admitted_spec(pod)
        if admitted or not uses_account:
            sources = dict.fromkeys(missing(admitted or pod.spec), mutators) | sources
        else:  # the pod may have got it from an earlier version of the service account
            text = f"the pull secret {', '.join(sorted(injected))} of its newest pod does not exist"
            results.append(
                pod.unknown(f"{text}, and {mutators} may inject it again; {admission.hint}")
            )

    for name, source in sorted(sources.items()):
        text = f"the pull secret {name} of {source} does not exist, so a node cannot pull an image that needs it"
        alternative = f"if no image needs it, remove it from imagePullSecrets of {source}"
        remedy = f"restore Secret {pod.namespace}/{name}; {alternative}"
        results.append(pod.failed(f"missing-pull-secret:{name}", text, remedy))

    yield from results or [pod.passed("no pull secret is missing")]


def _references(pod: NextPod) -> list[Reference]:
    """Returns the objects that a new pod of the workload needs, without those that Kubernetes creates again."""
    specs = [pod.spec, pod.template["spec"]]
    if pod.workload.derived:  # each pod of an operator may have its own references
        specs += [running["spec"] for running in pod.pods]

    required = []
    for spec in specs:
        required += _references_of_spec(spec, pod.claim_templates)

    # During a rollout, each ReplicaSet replaces its own pods.
    by_replica_set = {
        owner_of(p)["uid"]: p for p in pod.pods if owner_of(p).get("kind") == "ReplicaSet"
    }
    for running in by_replica_set.values():
        required += [r for r in references(running["spec"]) if r.kind in {"ConfigMap", "Secret"}]

    for replica in pod.distinct_pods:
        required += [Reference(_CLAIM, name) for name in pod.claims_of(replica)]

    return [r for r in dict.fromkeys(required) if (r.kind, r.name) not in RECREATED]


def _references_of_spec(spec: Object, claim_templates: list[str]) -> list[Reference]:
    # A claim template replaces the volume of the same name.
    volumes = [v for v in spec.get("volumes") or () if v["name"] not in claim_templates]
    required = list(references({**spec, "volumes": volumes}))
    for volume in volumes:
        name = value_at(volume, "ephemeral.volumeClaimTemplate.spec.storageClassName")
        if name:
            required.append(Reference("StorageClass", name))
    return required


def _secret_references(lookup: Lookup, pod: NextPod) -> Iterator[tuple[str, list[Reference]]]:
    """Yields the Secrets of the pod, then those of its volumes, each with their namespace."""
    required = _references(pod)

    # The Secrets Store CSI driver creates the Secrets of these classes when the pod mounts its volume.
    synced = set()
    for reference in required:
        if reference.kind == "SecretProviderClass":
            obj = lookup.find(reference.kind, reference.name, pod.namespace)
            synced |= {s.get("secretName") for s in value_at(obj, "spec.secretObjects") or ()}
    yield pod.namespace, [r for r in required if r.kind == "Secret" and r.name not in synced]

    of_volumes = set()
    for reference in required:
        if reference.kind == _CLAIM:
            csi = value_at(lookup.volume_of(reference.name, pod.namespace), "spec.csi") or {}
            secrets = [csi[key] for key in _VOLUME_SECRETS if key in csi]
            of_volumes |= {(secret["namespace"], secret["name"]) for secret in secrets}
    for namespace, name in sorted(of_volumes):
        yield namespace, [Reference("Secret", name)]


def _problems(
    lookup: Lookup, pod: NextPod, required: Iterable[Reference], namespace: str
) -> Iterator[Finding]:
    """Yields a finding for each required object that is missing, lacks a key, or is a claim that cannot be mounted."""
    for (kind, name), keys in grouped(((kind, name), key) for kind, name, key in required).items():
        label = f"{kind} {name}" if namespace == pod.namespace else f"{kind} {namespace}/{name}"
        try:
            obj = lookup.find(kind, name, namespace)
        except Inconclusive as error:
            yield pod.unknown(f"it needs {label}, but {error}")
            continue

        if obj is None:
            observation = f"{label} does not exist, so a new pod cannot start"
            finding = pod.failed(
                f"missing-object:{kind}/{name}",
                observation,
                f"restore {label} before a pod restarts",
            )
            cause = missing_object(Reference(kind, name), namespace, pod.pods)
            yield replace(finding, caused_by=cause)
        elif missing := sorted({key for key in keys if Reference(kind, name, key).problem(obj)}):
            code = f"missing-key:{kind}/{name}:{','.join(missing)}"
            observation = f"{label} has no key {', '.join(missing)}, so a new pod cannot start"
            finding = pod.failed(
                code, observation, f"restore the key in {label}", "refer to a key that exists"
            )
            cause = missing_object(Reference(kind, name, ", ".join(missing)), namespace, pod.pods)
            yield replace(finding, caused_by=cause)
        elif kind == _CLAIM and is_being_deleted(obj):
            yield pod.failed(
                f"claim-terminating:{name}",
                f"{label} is being deleted: no new pod can mount it, and it disappears when its pods stop",
                # If the pod stopped first, a StatefulSet would replace the claim with an empty one.
                "keep the pods running, and in this order: back up the data and the claim's manifest; set "
                f"persistentVolumeReclaimPolicy: Retain on PersistentVolume {value_at(obj, 'spec.volumeName')}; remove "
                "the claim's finalizers; once the volume is Released, remove its claimRef.uid; create the claim again "
                "with the same name, labels and spec, but without the pv.kubernetes.io annotations",
            )
        elif kind == _CLAIM and value_at(obj, "status.phase") == "Lost":
            volume = value_at(obj, "spec.volumeName")
            remedy = f"back up the data from a running pod, and restore PersistentVolume {volume}"
            yield pod.failed(
                f"claim-lost:{name}",
                f"{label} has lost its volume, so a new pod cannot mount it",
                remedy,
            )

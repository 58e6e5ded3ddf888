"""Judges what a restore does not exercise by the objects that it needs: CronJobs, routes and image pulls."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, ROUTE_KINDS, ingress_references
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.experiments.backups.outcome.state import CLAIM
from pytest_k8sha.models.workloads.pod_references import Reference, references

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.outcome.verdicts import RestoreTarget

KINDS = frozenset(
    {"CronJob.batch", "Ingress.networking.k8s.io", *(f"{k}.{GATEWAY_API}" for k in ROUTE_KINDS)}
)
"""The kinds that `judge_references` accepts."""

_POD_DEPENDENCIES = frozenset({"ConfigMap", "Secret", "ServiceAccount", CLAIM})
_REMEDY = "include what is missing in the backup, or create it before the restore"
_NO_REQUEST = "no request was sent through it"


def judge_references(key: Key, obj: Object, target: RestoreTarget) -> Finding:
    """Fails an object that cannot work. It never passes, because nothing has shown that it works."""
    spec = obj.get("spec") or {}
    if key.kind == "CronJob":
        return _cron_job(key, spec, target)
    if key.kind == "Ingress":
        return _ingress(key, spec, target)
    return Finding.skipped(key, _NO_REQUEST)


def missing_pull_secrets(key: Key, pod_spec: Object, target: RestoreTarget) -> str:
    """Describes the missing pull secrets; empty if there are none. An image may be available without them."""
    secrets = pod_spec.get("imagePullSecrets") or ()
    missing = _missing(key, [Reference("Secret", s.get("name", "")) for s in secrets], target)
    if not missing:
        return ""
    return f"its images may not be pulled: imagePullSecrets names {_joined(missing)}"


def _cron_job(key: Key, spec: Object, target: RestoreTarget) -> Finding:
    if spec.get("suspend"):
        return Finding.skipped(key, "it is suspended")

    pod_spec = pod_spec_of({"spec": spec})
    needed = [each for each in references(pod_spec) if each.kind in _POD_DEPENDENCIES]
    # A controller creates this account, but may not have done so yet.
    needed = [each for each in needed if each != Reference("ServiceAccount", "default")]
    missing = _missing(key, needed, target)
    if not missing:
        reason = missing_pull_secrets(key, pod_spec, target)
        return Finding.skipped(key, reason or "the restore does not wait for its next Job")

    seen = f"its pods need {_joined(missing)}"
    if all(each in target.omitted for each in missing):
        return Finding.skipped(key, seen)
    return Finding.failed(key, seen, code="pod-dependency-missing", remedy=_REMEDY)


def _ingress(key: Key, spec: Object, target: RestoreTarget) -> Finding:
    backends = [
        Reference("Service", backend.get("name", ""))
        for _, backend in ingress_references(spec)
        # With this port, the name is that of an action in an annotation, such as a redirect.
        if value_at(backend, "port.name") != "use-annotation"
    ]
    certificates = [Reference("Secret", tls.get("secretName", "")) for tls in spec.get("tls") or ()]
    services = _missing(key, backends, target)
    secrets = _missing(key, certificates, target)

    seen = f"it needs {_joined(services | secrets)}"
    if any(each not in target.omitted for each in services):
        return Finding.failed(key, seen, code="backend-missing", remedy=_REMEDY)
    if secrets:
        return Finding.skipped(key, f"{seen}; a controller may still provide a certificate")
    return Finding.skipped(key, seen if services else _NO_REQUEST)


def _missing(key: Key, needed: Iterable[Reference], target: RestoreTarget) -> dict[Key, str]:
    """Returns the problem of each object that does not satisfy its reference."""
    problems = {}
    for reference in needed:
        # A name with a slash is not an object of this namespace, and cannot be requested.
        if not reference.name or "/" in reference.name:
            continue

        other = Key("", reference.kind, key.namespace, reference.name)
        problem = reference.problem(target.find(other))
        if problem:
            problems[other] = "is not part of this restore" if other in target.omitted else problem
    return problems


def _joined(problems: dict[Key, str]) -> str:
    return ", and ".join(f"{key}, which {problem}" for key, problem in problems.items())

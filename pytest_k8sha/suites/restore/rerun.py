"""Reruns an application's backup job with a temporary PersistentVolumeClaim in place of its own. All other side effects
of the job are repeated, so only a job that writes nowhere else may be rerun."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.disaster_recovery.backup.helper_pod import claim_like, temporary_object
from pytest_k8sha.suites.restore.backup_cronjobs import ended, why

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.disaster_recovery.backup.plan import ApplicationPlan


JOB_TTL = 3600
"""Seconds after which the cluster deletes a finished job (``ttlSecondsAfterFinished``)."""


@contextmanager
def rerun(cluster: Cluster, plan: ApplicationPlan) -> Iterator[str]:
    """Runs the job to completion, and yields the name of the temporary claim.

    Raises `Inconclusive` if the job does not use the plan's claim, or fails: it may not expect an empty claim. Raises
    `ApiError`, and `WaitTimeout` if it takes longer than ``plan.takes``.
    """
    cronjob = cluster.resource("batch/v1", "CronJob").get(plan.cronjob, plan.namespace)
    claims, jobs = cluster.resource("v1", "PersistentVolumeClaim"), cluster.resource("batch/v1", "Job")
    claim = claim_like(claims.get(plan.claim, plan.namespace), "k8sha-dumps")
    job = manifest(cronjob, plan, claim["metadata"]["name"], cluster.run.labels)
    with temporary_object(claims, claim, plan.namespace) as claim_name:
        with temporary_object(jobs, job, plan.namespace) as name:
            goal = f"the backup job {plan.namespace}/{name} ends"
            last = eventually(lambda: ended(jobs.get(name, plan.namespace)) or {}, what=goal, timeout=plan.takes)
        if last["type"] == "Failed":
            problem = f"the job of CronJob {plan} failed when it was run with an empty claim: {why(last)}"
            raise Inconclusive(problem, remedy="run it by hand with an empty claim, and read its log")
        yield claim_name


def manifest(cronjob: Object, plan: ApplicationPlan, claim: str, labels: Mapping[str, str]) -> Object:
    """Returns the Job that the CronJob would create, with ``claim`` in place of the plan's and ``labels`` on its pods.
    It has no owner reference, so that it does not count as the CronJob's last success."""
    template = copy.deepcopy(cronjob["spec"]["jobTemplate"])
    meta, spec = template.get("metadata") or {}, template["spec"]
    spec["ttlSecondsAfterFinished"] = JOB_TTL
    pod = spec["template"]
    pod["metadata"] = {**(pod.get("metadata") or {})}
    pod["metadata"]["labels"] = {**(pod["metadata"].get("labels") or {}), **labels}
    mounted = [v.get("persistentVolumeClaim") or {} for v in pod["spec"].get("volumes") or []]
    matching = [volume for volume in mounted if volume.get("claimName") == plan.claim]
    if not matching:
        claim_names = ", ".join(sorted(v["claimName"] for v in mounted if v)) or "none"
        raise Inconclusive(f"CronJob {plan} does not write to the claim {plan.claim}; its claims: {claim_names}")
    for volume in matching:
        volume["claimName"] = claim
    kept = {key: meta[key] for key in ("labels", "annotations") if key in meta}
    return {"metadata": {**kept, "name": nonce("k8sha-backup")}, "spec": spec}

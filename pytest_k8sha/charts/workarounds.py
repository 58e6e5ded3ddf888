"""Does what users do when an upgrade is refused: they replace the object, or let Helm adopt it, and upgrade again."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import await_no_problem
from pytest_k8sha.systems.helm.releases.objects import CLAIM, DEFINITION, State, pods_of

if TYPE_CHECKING:
    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

_WITH_DATA = {CLAIM, DEFINITION, "Namespace", "PersistentVolume"}
"""Replacing one of these is a loss of data, and no way to upgrade."""


def replaceable(step: ReleaseStep) -> list[Key]:
    """Returns the objects whose change the API server refused as invalid; none if it also refused anything else."""
    keys = []
    for write in step.operation.refusals:
        is_existing = write.key in step.before.written and write.key in step.after.objects
        if write.status != 422 or not is_existing or write.key.kind in _WITH_DATA:
            return []
        keys.append(write.key)
    return keys


def adoptable(step: ReleaseStep) -> list[Key]:
    """Returns the objects in Helm's way, if the old version created all of them from crds/ or as hooks."""
    return step.foreign if step.before.written.issuperset(step.foreign) else []


def delete(runner: ReleaseRunner, state: State, key: Key) -> None:
    """Deletes an object as kubectl does, and waits until the pods and claims that it owns are gone too."""
    obj = state.objects[key]
    uid = obj["metadata"]["uid"]
    owned = [claim for claim in state.all(CLAIM).values() if owner_of(claim).get("uid") == uid]
    if built_in_template(obj):
        owned += pods_of(obj, state.all("Pod").values())
    uids = {uid, *(item["metadata"]["uid"] for item in owned)}

    def remaining() -> str:
        objects = runner.objects.read(key.kind, "Pod", CLAIM).objects
        return listed([name for name, item in objects.items() if item["metadata"]["uid"] in uids])

    resource = runner.cluster.resource(obj["apiVersion"], key.kind)
    resource.delete(key.name, key.namespace, uid=uid, missing_ok=True)
    await_no_problem(remaining, goal=f"{key} is deleted", timeout=runner.timeout)


def adopt(runner: ReleaseRunner, state: State, key: Key) -> None:
    """Marks an object as a part of the release. Unlike --take-ownership, that works with every version of Helm."""
    metadata = {
        "labels": {"app.kubernetes.io/managed-by": "Helm"},
        "annotations": {
            "meta.helm.sh/release-name": runner.name,
            "meta.helm.sh/release-namespace": runner.namespace,
        },
    }
    resource = runner.cluster.resource(state.objects[key]["apiVersion"], key.kind)
    resource.patch(key.name, {"metadata": metadata}, key.namespace)

"""The Secrets that Sealed Secrets would write in a new cluster, and the keys that it needs for that."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.configuration import Configuration
from pytest_k8sha.checks.restore.rebuild.support import (
    Declaration,
    GeneratedSecret,
    NeededObject,
    RebuildSupport,
    Use,
    secret_beside,
)
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.kubernetes.flags import command_line, flag_value
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.extension import (
    ObjectRef,
    labels_of,
    name_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

KEY_LABEL = "sealedsecrets.bitnami.com/sealed-secrets-key"
_GENERATED_NAME = re.compile(r"sealed-secrets-key[a-z0-9]{5}")
_PURPOSE = "the sealing key, without which no SealedSecret can be decrypted"


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    sealed = objects.list("bitnami.com", "SealedSecret")
    if not sealed:
        return

    for obj in sealed:
        yield GeneratedSecret(secret_beside(obj, name_of(obj)), obj)

    secrets = objects.shared(Configuration).of_kind("Secret") or {}
    keys = {ref: obj for ref, obj in secrets.items() if KEY_LABEL in labels_of(obj)}
    for ref, key in keys.items():
        if "generateName" in key["metadata"] or _GENERATED_NAME.fullmatch(ref.name):
            yield _all_keys(objects, ref.namespace, labels_of(key), is_generated=True)
        else:
            yield NeededObject(ref, Use.DECRYPTION, _PURPOSE)

    if not keys:
        # Without renewal, the only key may be one that a user brought.
        renewing = dict(_controllers(objects)) or {"kube-system": False}
        for namespace, renews in renewing.items():
            yield _all_keys(objects, namespace, {KEY_LABEL: "active"}, is_generated=renews)


def _controllers(objects: ClusterObjects) -> Iterator[tuple[str, bool]]:
    """Yields the namespace of each controller, and whether it regularly generates a new key."""
    for deployment in objects.list("apps", "Deployment"):
        for container in pod_spec_of(deployment).get("containers") or ():
            if program_of(container) in {"sealed-secrets", "sealed-secrets-controller"}:
                period = flag_value(command_line(container), "--key-renew-period")
                renews = period is None or bool(re.match(r"[1-9]", period))
                yield deployment["metadata"]["namespace"], renews


def _all_keys(
    objects: ClusterObjects, namespace: str, labels: dict[str, str], *, is_generated: bool
) -> NeededObject:
    """Returns the keys of one controller under one name, so that a renewal makes no new finding."""
    ref = ObjectRef("Secret", "sealed-secrets-key*", namespace)
    metadata = {"name": ref.name, "namespace": namespace, "labels": labels}
    export = command("kubectl get secret -n {} -l {} -o yaml", namespace, KEY_LABEL)
    return NeededObject(
        ref,
        Use.DECRYPTION,
        _PURPOSE,
        is_generated_here=is_generated and not _may_be_exported(objects),
        obj={"apiVersion": "v1", "kind": "Secret", "metadata": metadata},
        remedy=f"keep the output of `{export}` in a safe place outside the cluster, and not in Git. Repeat that after "
        "each key renewal, by default every 30 days. Then accept this with that reason",
    )


def _may_be_exported(objects: ClusterObjects) -> bool:
    """Whether a CronJob seems to copy the keys."""
    for job in objects.list("batch", "CronJob"):
        is_about_keys = "sealed" in str(ObjectRef.of(job)) or KEY_LABEL in str(pod_spec_of(job))
        if is_about_keys and not value_at(job, "spec.suspend"):
            return True
    return False


REBUILD_SUPPORT = RebuildSupport(_declarations)

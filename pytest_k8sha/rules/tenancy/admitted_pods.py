"""Finds the labels and the image that the admission policies of a twin require, from the pods that it copied.

They only make the pods of checks admissible. They are not expectations, so no check is judged against them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import labels_of
from pytest_k8sha.core.errors import ApiError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object

_MAX_EXAMPLES = 5


@dataclass(frozen=True)
class Fields:
    labels: dict[str, str]
    image: str


def find(
    cluster: Cluster, namespace: str, default: Fields, build: Callable[[Fields], Object]
) -> Fields:
    """Sends dry runs. Returns ``default`` unless a policy denies it and accepts the fields of a copied pod."""

    def is_accepted(fields: Fields) -> bool:
        try:
            cluster.resource("v1", "Pod").create(build(fields), namespace, dry_run=True)
        except ApiError as error:  # the positive control of a check reports other errors
            return "ValidatingAdmissionPolicy" not in error.message
        return True

    if is_accepted(default):
        return default

    by_image = {
        p["spec"]["containers"][0]["image"]: p
        for p in cluster.snapshot.list("v1", "Pod", namespace)
    }
    examples = [Fields(dict(labels_of(pod)), image) for image, pod in by_image.items()]
    fields = next(filter(is_accepted, examples[:_MAX_EXAMPLES]), default)
    # So that, if possible, no Service, budget or controller selects the new pods.
    for key in list(fields.labels):
        remaining = {name: value for name, value in fields.labels.items() if name != key}
        neutral = (
            replace(fields, labels=labels) for labels in (remaining, {**remaining, key: "k8sha"})
        )
        fields = next(filter(is_accepted, neutral), fields)

    return next(filter(is_accepted, [replace(fields, image=default.image)]), fields)

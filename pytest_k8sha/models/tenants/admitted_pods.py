"""Finds the labels and the image that the admission policies of a twin require, from the pods that it copied.

They only make the pods of checks admissible. They are not expectations, so no check is judged against them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import labels_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_MAX_EXAMPLES = 5


@dataclass(frozen=True)
class Fields:
    """The labels and the image of a pod that a check creates."""

    labels: dict[str, str]
    image: str


def find(
    cluster: ConnectedCluster, namespace: str, default: Fields, build: Callable[[Fields], Object]
) -> Fields:
    """Returns labels and an image that the admission policies of a namespace accept in a dry run.

    That is ``default``, unless a policy denies it and accepts the fields of a copied pod.
    """

    def is_accepted(fields: Fields) -> bool:
        try:
            cluster.resource("v1", "Pod").create(build(fields), namespace, dry_run=True)
        except ApiError as error:  # the positive control of a check reports other errors
            return "ValidatingAdmissionPolicy" not in error.message
        return True

    if is_accepted(default):
        return default

    def first_accepted(candidates: Iterable[Fields], otherwise: Fields) -> Fields:
        for candidate in candidates:
            if is_accepted(candidate):
                return candidate
        return otherwise

    pods = cluster.snapshot.list("v1", "Pod", namespace)
    by_image = {pod["spec"]["containers"][0]["image"]: pod for pod in pods}
    examples = [Fields(dict(labels_of(pod)), image) for image, pod in by_image.items()]
    fields = first_accepted(examples[:_MAX_EXAMPLES], default)

    # Drop or change each label if possible, so that no Service, budget or controller selects the pod.
    for key in list(fields.labels):
        remaining = {name: value for name, value in fields.labels.items() if name != key}
        without_label = replace(fields, labels=remaining)
        with_other_value = replace(fields, labels={**remaining, key: "k8sha"})
        fields = first_accepted([without_label, with_other_value], fields)

    return first_accepted([replace(fields, image=default.image)], fields)

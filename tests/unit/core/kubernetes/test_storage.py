"""Claims, their classes and their volumes."""

import pytest

from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.storage import claims_of, provisioned_volume, storage_class_of


def test_an_ephemeral_volume_has_a_claim_named_after_the_pod() -> None:
    """Other types of volume have none."""
    volumes = [
        {"name": "data", "persistentVolumeClaim": {"claimName": "orders"}},
        {"name": "scratch", "ephemeral": {}},
        {"name": "cache", "emptyDir": {}},
    ]
    pod = {"metadata": {"name": "web"}, "spec": {"volumes": volumes}}

    assert claims_of(pod) == ["orders", "web-scratch"]


@pytest.mark.parametrize(
    ("prefix", "value", "is_default"),
    [
        ("storageclass", "true", True),
        ("storageclass.beta", "true", True),
        ("storageclass", "True", False),
        ("ingressclass", "true", False),
    ],
)
def test_either_annotation_marks_the_default_storage_class(
    prefix: str, value: str, is_default: bool
) -> None:
    """Its value must be exactly true."""
    metadata = {"annotations": {f"{prefix}.kubernetes.io/is-default-class": value}}

    assert is_default_class("StorageClass", {"metadata": metadata}) is is_default


def test_a_volume_gets_the_class_in_the_annotation_of_its_claim() -> None:
    """The controller binds the two only if their classes are equal."""
    metadata = {"uid": "1", "annotations": {"volume.beta.kubernetes.io/storage-class": "fast"}}
    claim = {"metadata": metadata, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}

    assert storage_class_of(provisioned_volume(claim)) == "fast"


@pytest.mark.parametrize("value", [None, 1, ["fast"], {"name": "fast"}])
def test_the_class_of_an_unvalidated_claim_is_a_string(value: object) -> None:
    """A restore looks the class up before an API server has seen the claim."""
    claim = {"metadata": {"annotations": {"volume.beta.kubernetes.io/storage-class": value}}}

    assert isinstance(storage_class_of(claim), str)

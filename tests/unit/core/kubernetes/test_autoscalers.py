"""The target of a HorizontalPodAutoscaler."""

from pytest_k8sha.core.kubernetes.autoscalers import scale_target
from pytest_k8sha.core.model import ObjectRef


def test_the_target_is_in_the_namespace_of_the_autoscaler() -> None:
    """The reference has no namespace of its own."""
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    autoscaler = {"metadata": {"namespace": "shop"}, "spec": {"scaleTargetRef": target}}

    assert scale_target(autoscaler) == ObjectRef("Deployment", "web", "shop", "apps/v1")


def test_an_invalid_reference_names_nothing() -> None:
    """A manifest is read before the API server validates it."""
    assert not scale_target({"spec": {"scaleTargetRef": "web"}}).name

"""The pods and endpoints of a Service."""

import pytest

from pytest_k8sha.core.kubernetes.endpoints import (
    is_serving_endpoint,
    ready_endpoints,
    service_selects,
    slices_of,
)


@pytest.mark.parametrize(
    ("namespace", "selector", "is_selected"),
    [("shop", {"app": "web"}, True), ("blog", {"app": "web"}, False), ("shop", {}, False)],
)
def test_a_service_selects_pods_of_its_namespace(
    namespace: str, selector: dict[str, str], is_selected: bool
) -> None:
    """Unlike other selectors, an empty one selects nothing."""
    service = {"metadata": {"namespace": namespace}, "spec": {"selector": selector}}
    pod = {"metadata": {"namespace": "shop", "labels": {"app": "web"}}}

    assert service_selects(service, pod) is is_selected


def test_a_slice_belongs_to_the_service_in_its_label() -> None:
    """Its own name does not matter."""
    own = {"metadata": {"name": "a", "labels": {"kubernetes.io/service-name": "web"}}}

    assert slices_of("web", [own, {"metadata": {"name": "web"}}]) == [own]


def test_an_endpoint_without_conditions_is_ready() -> None:
    """Slices that are written by hand often have none."""
    manual = {"addresses": ["10.0.0.1"]}
    slices = [{"endpoints": [manual, {"conditions": {"ready": False}}]}, {"endpoints": None}]

    assert ready_endpoints(slices) == [manual]


@pytest.mark.parametrize("conditions", [{"serving": False}, {"serving": True, "terminating": True}])
def test_a_ready_endpoint_need_not_serve(conditions: dict[str, bool]) -> None:
    """With publishNotReadyAddresses, every endpoint is ready."""
    assert not is_serving_endpoint({"conditions": {"ready": True, **conditions}})

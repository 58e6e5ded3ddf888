"""Which containers a pod has."""

import pytest

from pytest_k8sha.core.kubernetes.containers import all_containers, long_running, native_sidecars

APP = {"name": "app"}
SETUP = {"name": "setup"}
PROXY = {"name": "proxy", "restartPolicy": "Always"}
SPEC = {
    "containers": [APP],
    "initContainers": [SETUP, PROXY],
    "ephemeralContainers": [{"name": "debug"}],
}


def test_all_containers_are_in_the_order_in_which_they_start():
    assert all_containers(SPEC) == [SETUP, PROXY, APP]


def test_only_app_containers_and_sidecars_keep_running():
    assert long_running(SPEC) == [APP, PROXY]


@pytest.mark.parametrize("function", [all_containers, long_running, native_sidecars])
def test_a_manifest_may_have_null_instead_of_a_list(function):
    assert function({"containers": None, "initContainers": None}) == []

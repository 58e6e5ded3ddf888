"""The defaults that LimitRanges give to containers."""

from pytest_k8sha.core.kubernetes.limit_ranges import container_defaults, with_defaults

DEFAULTS = {"requests": {"cpu": "1"}, "limits": {"cpu": "2"}}


def test_a_maximum_is_also_the_default():
    limit_range = {"spec": {"limits": [{"type": "Container", "max": {"cpu": "2"}}]}}

    assert container_defaults([limit_range]) == {"requests": {"cpu": "2"}, "limits": {"cpu": "2"}}


def test_a_container_without_resources_gets_the_defaults():
    assert with_defaults({"resources": None}, DEFAULTS) == {"resources": DEFAULTS}


def test_the_limit_of_a_container_overrides_the_default_request():
    admitted = with_defaults({"resources": {"limits": {"cpu": "3"}}}, DEFAULTS)

    assert admitted["resources"]["requests"] == {"cpu": "3"}

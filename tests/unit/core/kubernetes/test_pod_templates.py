"""Where an object has the template of its pods."""

import pytest

from pytest_k8sha.core.kubernetes.pod_templates import built_in_template, pod_spec_of, template_of

SPEC = {"containers": [{"name": "app"}]}
TEMPLATE = {"spec": SPEC}


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("Pod", SPEC),
        ("Deployment", {"template": TEMPLATE}),
        ("CronJob", {"jobTemplate": {"spec": {"template": TEMPLATE}}}),
    ],
)
def test_the_pod_spec_of_each_kind(kind: str, spec: object) -> None:
    """A pod is its own template."""
    assert pod_spec_of({"kind": kind, "spec": spec}) == SPEC


@pytest.mark.parametrize("spec", [None, "text", {"template": "text"}, {"template": {"spec": [1]}}])
def test_a_field_of_another_type_is_no_pod_spec(spec: object) -> None:
    """Manifests and custom resources can have anything there."""
    assert pod_spec_of({"kind": "Deployment", "spec": spec}) == {}


def test_a_custom_kind_has_no_built_in_template() -> None:
    """The group decides, even if the kind has a built-in name."""
    custom = {"apiVersion": "example.com/v1", "kind": "Job", "spec": {"template": TEMPLATE}}

    assert template_of(custom) == TEMPLATE
    assert built_in_template(custom) == {}

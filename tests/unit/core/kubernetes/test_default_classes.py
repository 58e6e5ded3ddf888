"""What a PriorityClass or RuntimeClass gives to a new pod."""

from pytest_k8sha.core.kubernetes import default_classes


def test_the_lowest_default_priority_class_wins():
    lowest = {"value": 1, "globalDefault": True}
    classes = [{"value": 0}, {"value": 2, "globalDefault": True}, lowest]

    assert default_classes.default_priority_class(classes) is lowest


def test_a_runtime_class_extends_the_selector_and_replaces_the_overhead():
    runtime_class = {"scheduling": {"nodeSelector": {"pool": "sandbox"}}}
    spec = {"nodeSelector": {"zone": "a"}, "overhead": {"cpu": "1"}}

    fields = default_classes.runtime_class_fields(runtime_class, spec)

    assert fields["nodeSelector"] == {"zone": "a", "pool": "sandbox"}
    assert fields["overhead"] is None

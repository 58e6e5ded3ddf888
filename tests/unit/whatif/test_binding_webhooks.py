"""A replacement needs the webhooks for its binding to a node, as well as those for its creation."""

from unittest.mock import MagicMock, Mock

import pytest

from pytest_k8sha.whatif import admission


@pytest.mark.parametrize(
    ("resource", "template", "is_needed"),
    [
        ("pods", {}, True),
        ("pods/binding", {}, True),
        ("pods/binding", {"nodeName": "node-0"}, False),
        ("secrets", {}, False),
    ],
)
def test_a_replacement_needs_only_the_webhooks_on_its_way_to_a_node(
    monkeypatch, resource, template, is_needed
):
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": [resource],
    }
    pod = {"metadata": {"name": "gate-0", "namespace": "shop"}, "spec": {"containers": []}}
    replica = Mock(pod=pod, template=template, namespace="shop", returns_to_node=False, claims=[])
    webhook = admission.Webhook({"name": "gate", "rules": [rule]}, [replica])
    source = MagicMock(find=lambda *_: None)
    monkeypatch.setattr(admission, "_webhooks", lambda _: [webhook])
    monkeypatch.setattr(admission, "_conditions", lambda _: [])
    monkeypatch.setattr(admission.Admission, "_dry_run", lambda *_: pod)
    monkeypatch.setattr(admission.Admission, "_missing_reference", lambda *_: None)

    replacement = admission.Admission(source, Mock()).evaluate(replica)

    assert (webhook in replacement.webhooks) is is_needed

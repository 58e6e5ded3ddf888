"""Which nodes a node selector and a required node affinity allow."""

import pytest

from pytest_k8sha.core.kubernetes.node_affinity import matches, requiring

NODE = {"metadata": {"name": "worker", "labels": {"cores": "8"}}}
MORE = {"matchExpressions": [{"key": "cores", "operator": "Gt", "values": ["8"]}]}
BY_NAME = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["worker"]}]}


@pytest.mark.parametrize(
    ("terms", "expected"), [([MORE, BY_NAME], True), ([MORE | BY_NAME], False), ([{}], False)]
)
def test_a_node_must_meet_all_requirements_of_one_term(terms, expected):
    assert matches(requiring({"nodeSelectorTerms": terms}), NODE) is expected


def test_the_node_selector_applies_in_addition():
    spec = requiring({"nodeSelectorTerms": [BY_NAME]}) | {"nodeSelector": {"cores": "4"}}

    assert not matches(spec, NODE)

"""Which taints a pod tolerates, and for how long."""

import pytest

from pytest_k8sha.core.kubernetes.taints import (
    UNREACHABLE,
    seconds_until_eviction,
    tolerates_forever,
    untolerated,
)

TAINT = {"key": UNREACHABLE, "effect": "NoExecute"}
FOREVER = {"operator": "Exists"}
LIMITED = {**TAINT, "operator": "Exists", "tolerationSeconds": 30}


@pytest.mark.parametrize(
    ("tolerations", "seconds"),
    [
        ([], 0),
        ([LIMITED], 30),
        ([FOREVER, LIMITED], None),
        ([LIMITED, FOREVER], 30),
        ([LIMITED, LIMITED | {"tolerationSeconds": 5}], 30),
        ([LIMITED | {"tolerationSeconds": -1}], 0),
        ([FOREVER | {"effect": "NoSchedule"}], 0),
        ([FOREVER | {"key": "other"}], 0),
        ([{"operator": "Equal"}], 0),
    ],
)
def test_the_first_matching_toleration_decides(tolerations, seconds):
    assert seconds_until_eviction({"spec": {"tolerations": tolerations}}) == seconds
    assert tolerates_forever(tolerations, TAINT) is (seconds is None)


def test_prefer_no_schedule_keeps_no_pod_off_a_node():
    node = {"spec": {"taints": [{"key": "spot", "effect": "PreferNoSchedule"}, TAINT]}}

    assert untolerated(node, []) == [TAINT]

"""VolSync may cover only the claims that its ReplicationSources name."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
from pytest_k8sha.disaster_recovery.backup.coverage.other_tools import OTHER_TOOLS
from pytest_k8sha.disaster_recovery.backup.coverage.tools import State
from tests.unit.workload_sample import thing


def states(list_sources):
    objects = SimpleNamespace(kinds=[("volsync.backube", "ReplicationSource")], list=list_sources)
    claim = Claim(thing("PersistentVolumeClaim", "orders"))
    return [answer.state for answer in OTHER_TOOLS.coverage(objects, [claim])]


@pytest.mark.parametrize(
    ("namespace", "claim", "expected"),
    [("shop", "orders", [State.UNKNOWN]), ("shop", "photos", []), ("blog", "orders", [])],
)
def test_a_source_covers_one_claim_of_its_namespace(namespace, claim, expected):
    source = {"metadata": {"name": "hourly", "namespace": namespace}, "spec": {"sourcePVC": claim}}
    assert states(lambda *_: [source]) == expected


def test_forbidden_sources_may_cover_any_claim():
    def refuse(*_):
        raise ApiError(403, method="GET", path="replicationsources")

    assert states(refuse) == [State.UNKNOWN]

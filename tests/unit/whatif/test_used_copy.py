"""What a twin leaves behind when scenarios take it over, and when it is deleted."""

from contextlib import nullcontext
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.clusters.providers.local import layout
from pytest_k8sha.clusters.providers.local.commands import APISERVER
from pytest_k8sha.clusters.providers.twin import control_plane
from pytest_k8sha.whatif import bare_copy
from pytest_k8sha.whatif.replicas import Source
from tests.unit.whatif.test_every_pod import snapshot

POLICIES = "mutatingadmissionpolicies.admissionregistration.k8s.io"


@pytest.mark.parametrize("count", [0, 1])
def test_the_mutating_policies_of_a_change_do_not_apply_to_the_scenarios_before_it(
    count, monkeypatch, tmp_path
):
    mocks = {
        name: MagicMock()
        for name in ("Control", "Placement", "Store", "TwinProvider", "control_plane", "nodes")
    }
    for name, mock in mocks.items():
        monkeypatch.setattr(bare_copy, name, mock)
    mocks["control_plane"].etcd().keep_alive.return_value = nullcontext()
    before, after = snapshot(), snapshot()
    after.objects[POLICIES] = [
        {"kind": "MutatingAdmissionPolicy", "metadata": {"name": "requests"}}
    ] * count
    used = bare_copy.UsedCopy(MagicMock(place=str(tmp_path), kubeconfig="kubeconfig"), after)
    for _ in range(2):
        with bare_copy.start(Source(before), MagicMock(), used):
            mocks["Store"]().replace.assert_any_call(POLICIES, [])
    killed = [call.args[0] for call in mocks["TwinProvider"]().faults().kill.call_args_list]
    assert killed.count(APISERVER) == count


def test_the_logs_that_are_kept_have_no_socket(tmp_path):
    (tmp_path / "logs").mkdir()
    for name in ("etcd-0.log", control_plane.ETCD_SOCKET):
        (tmp_path / "logs" / name).touch()
    layout.clean(tmp_path)
    assert [path.name for path in (tmp_path / "logs").iterdir()] == ["etcd-0.log"]

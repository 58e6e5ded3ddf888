"""Whether a container counts as frozen, from the processes of its node."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.providers.kind.node_processes import NodeProcesses


@pytest.mark.parametrize(
    ("processes", "is_frozen"),
    [
        (["20 7 Ts", "21 20 T"], True),
        (["20 7 Ts", "21 20 T", "30 7 Ss", "31 30 S"], True),
        (["20 7 Ts", "21 20 T", "22 21 R"], False),
        (["20 7 Ss", "30 7 T"], False),
        ([], False),
    ],
    ids=["all stopped", "an exec probe runs", "a descendant runs", "the server runs", "no process"],
)
def test_a_container_is_frozen_if_its_first_process_and_the_descendants_are_stopped(
    processes, is_frozen
):
    engine = SimpleNamespace(execute=lambda *_, **__: SimpleNamespace(stdout="\n".join(processes)))
    assert NodeProcesses(engine).is_frozen("node", "containerd://1") is is_frozen

"""Which members a fault hits, what it does to them, and faults inside other faults."""

import os

import pytest

from pytest_k8sha import Inconclusive
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError

STORE = "statefulset/store"
PODS = ["store-0", "store-1", "store-2"]
SUPERVISOR = "trap 'exit 0' TERM; while :; do sleep 1000 & wait $!; done"

pytestmark = pytest.mark.k8sha_impact("disrupt")


def stateful_set(name="store", replicas=3):
    """Returns pods with a volume, whose shell starts `sleep` again whenever it ends."""
    labels = {"app": name}
    container = {
        "name": "app",
        "image": os.environ.get("K8SHA_SHELL_IMAGE", "guestbook:dev"),
        "command": ["sh", "-c", SUPERVISOR],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    spec = {
        "replicas": replicas,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": spec,
    }


@pytest.fixture(scope="module")
def store(fleet):
    store = next(iter(fleet.values())).in_namespace()
    store.apply(stateful_set())
    store.wait(STORE)
    return store


def containers(store):
    """Returns the id of each running container, by pod."""
    statuses = {
        pod["metadata"]["name"]: pod["status"]["containerStatuses"][0] for pod in store.pods(STORE)
    }
    return {name: s["containerID"] for name, s in statuses.items() if "running" in s["state"]}


def sleep_in(store, pod):
    """Returns the pid and the state of the process `sleep`."""
    script = 'grep -h "(sleep)" /proc/[0-9]*/stat 2> /dev/null; true'
    pid, _, state, *_ = store.execute(f"pod/{pod}", ["sh", "-c", script]).stdout.split()
    return pid, state


async def second_pod(_cluster):
    return "store-1"


@pytest.mark.parametrize(
    ("members", "count"),
    [(2, 2), ("minority", 1), ("majority", 2), ("all", 3), (PODS[:2], 2), (second_pod, 1)],
)
def test_a_kill_restarts_exactly_the_selected_members(store, members, count):
    before = containers(store)

    killed = store.kill(STORE, members=members)

    after = containers(store)
    assert len(killed) == count
    assert sorted(killed) == [name for name in PODS if after[name] != before[name]]


def test_a_label_selects_members(store):
    assert store.delete_pods(STORE, members="apps.kubernetes.io/pod-index=1") == ["store-1"]


def test_repeated_kills_of_one_pod_wait_for_no_back_off(store):
    """The kubelet would delay these restarts by 10, 20 and 40 s."""
    began = clock.now()
    for _ in range(4):
        store.kill(STORE, members=["store-0"])

    assert clock.now() - began < 60


def test_a_signal_ends_one_process_and_not_its_container(store):
    before = containers(store)
    pid, _ = sleep_in(store, "store-0")

    store.kill(STORE, members=["store-0"], process="sleep", signal="TERM")

    assert containers(store) == before
    assert sleep_in(store, "store-0")[0] != pid


def test_a_signal_to_the_main_process_restarts_the_container(store):
    before = containers(store)

    pod = store.kill(STORE, signal="TERM")

    assert containers(store)[pod] != before[pod]


def test_a_misspelt_process_is_refused_with_those_that_exist(store):
    with pytest.raises(UsageError, match="sleep"):
        store.kill(STORE, process="slep")


def test_a_signal_that_is_ignored_is_no_fault(store):
    with pytest.raises(Inconclusive, match="still running"):
        store.kill(STORE, signal="HUP")


def test_a_frozen_process_runs_again_after_the_block(store):
    with store.frozen(STORE, members=["store-2"], process="sleep"):
        assert sleep_in(store, "store-2")[1] == "T"

    assert sleep_in(store, "store-2")[1] == "S"


@pytest.mark.parametrize("verb", ["kill", "delete_pods", "pod_lost"])
def test_only_the_selected_member_returns_with_an_empty_volume(store, verb):
    for pod in PODS:
        store.execute(f"pod/{pod}", "touch /data/entry")

    if verb == "pod_lost":
        with store.pod_lost(STORE, members=["store-1"], lose_data=True):
            pass
    else:
        getattr(store, verb)(STORE, members=["store-1"], lose_data=True)

    files = [store.execute(f"pod/{pod}", "ls /data").stdout.split() for pod in PODS]
    assert files == [["entry"], [], ["entry"]]


def test_nested_faults_hit_other_members_and_all_return(store):
    with store.pod_lost(STORE) as first, store.pod_lost(STORE) as second:
        [survivor] = containers(store)
        assert {first, second, survivor} == set(PODS)
        assert store.kill(STORE, members="all") == [survivor]

    assert sorted(containers(store)) == PODS


def test_the_leader_of_an_unknown_program_needs_a_function(store):
    with pytest.raises(UsageError, match="function"):
        store.kill(STORE, members="leader")

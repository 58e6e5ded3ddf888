"""`cluster.backup` and `cluster.restore` in a user's tests, as far as they need no running pods."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

APPLICATION = """
from pytest_k8sha.core.errors import ImpactRefused, UsageError

def core(kind, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "shop"}, **fields}

SECRET = core("Secret", stringData={"password": "correct-horse-battery"})
QUOTA = core("ResourceQuota", spec={"hard": {"pods": "1", "secrets": "1"}})
SERVICE = core("Service", spec={"type": "NodePort", "ports": [{"port": 80}]})
POD = core("Pod", spec={"containers": [{"name": "shop", "image": "shop:1"}], "volumes": [{"name": "cache"}]})
"""

RESTORES = """
def test_restored(cluster):
    cluster.apply([SECRET, SERVICE, POD, QUOTA])
    copy = cluster.restore(cluster.backup(), cluster.create_namespace())
    assert cluster.get("secret/shop", copy)["data"] == cluster.get("secret/shop")["data"]
"""

CHANGED_BY_ADMISSION = """
def test_restored(cluster):
    copy = cluster.create_namespace()
    limits = [{"type": "Container", "default": {"memory": "64Mi"}}]
    cluster.apply(core("LimitRange", spec={"limits": limits}), copy)
    cluster.apply([SECRET, POD])
    cluster.restore(cluster.backup(), copy)
    assert cluster.get("secret/shop", copy)["data"]
"""

FORGOTTEN_STEPS = """
def test_never_restored(cluster):
    cluster.apply(SECRET)
    cluster.backup()

def test_only_the_original_is_read(cluster):
    cluster.apply(POD)
    cluster.restore(cluster.backup(), cluster.create_namespace())
    assert cluster.get("pod/shop")

def test_only_the_status_of_the_copy_is_read(cluster):
    cluster.apply(POD)
    copy = cluster.restore(cluster.backup(), cluster.create_namespace())
    cluster.wait("pod/shop", namespace=copy)

def test_nothing_deleted(cluster):
    cluster.apply(SECRET)
    cluster.restore(cluster.backup())

def test_nothing_applied(cluster):
    cluster.restore(cluster.backup())

def test_no_velero(cluster):
    cluster.apply(SECRET)
    cluster.restore(cluster.backup(method="velero"), cluster.create_namespace())

def test_control(cluster):
    cluster.apply(SECRET)
    backup = cluster.backup()
    cluster.delete("secret/shop")
    cluster.restore(backup)
"""

FIXTURES = """
def back_up(cluster):
    cluster.apply(SECRET)
    return cluster.backup()

restored = pytest.fixture(scope="module", name="restored")(back_up)
forgotten = pytest.fixture(scope="module", name="forgotten")(back_up)

@pytest.mark.parametrize("attempt", [1, 2])
def test_restored(cluster, restored, forgotten, attempt):
    assert cluster.restore(restored) == cluster.namespace
"""

OTHER_NAMESPACES = """
def test_backup(cluster):
    with pytest.raises(ImpactRefused):
        cluster.backup("default")

def test_restore(cluster):
    cluster.apply(SECRET)
    with pytest.raises(UsageError):
        cluster.restore(cluster.backup(), "default")

def test_velero(cluster):
    with pytest.raises(ImpactRefused):
        cluster.backup(method="velero")

def test_own_namespace(cluster):
    cluster.apply(SECRET)
    copy = cluster.restore(cluster.backup(), cluster.namespace + "-copy")
    assert cluster.guard.owns(copy)
"""


def test_the_record_has_the_method_and_unsaved_volumes_but_no_secret(real: Inner) -> None:
    real.write(APPLICATION + RESTORES)

    run = real.run()

    run.assert_outcomes(passed=1)
    run.stdout.fnmatch_lines(["*built-in copy*", "*cache*emptyDir*"])
    record = real.record.read_text()
    assert "built-in copy" in record
    assert "emptyDir" in record
    assert "correct-horse" not in record
    assert "Y29ycmVjdC1ob3Jz" not in record


def test_an_object_that_comes_back_changed_is_named(real: Inner) -> None:
    real.write(APPLICATION + CHANGED_BY_ADMISSION)

    run = real.run()

    run.assert_outcomes(passed=1)
    run.stdout.fnmatch_lines(["*Pod */shop*differs*resources*"])
    run.stdout.no_fnmatch_line("*Secret */shop*differs*")


def test_no_forgotten_step_passes(real: Inner) -> None:
    real.write(APPLICATION + FORGOTTEN_STEPS)

    assert real.run().ret == 1

    (passed,) = [name for name, result in real.results().items() if result["verdict"] == "passed"]
    assert passed.startswith("test_control")


def test_the_backup_of_a_fixture_serves_many_tests_and_must_be_restored(real: Inner) -> None:
    real.write(APPLICATION + FIXTURES)

    real.run().assert_outcomes(passed=2, errors=1)


def test_the_ceiling_exercise_allows_only_a_copy_between_own_namespaces(real: Inner) -> None:
    real.write(APPLICATION + OTHER_NAMESPACES)

    real.run("--k8sha-cluster", "local=local,ceiling=exercise").assert_outcomes(passed=4)

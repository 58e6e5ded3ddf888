"""A user's tests of backups with Velero, on the kind clusters east and west, which share a store."""

from pathlib import Path

import pytest
import yaml

STORE = Path(__file__).parents[3] / "examples" / "guestbook" / "k8s" / "store.yaml"
SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}


def guestbook():
    text = STORE.read_text().replace("${role}", "primary").replace("${standby}", "")
    return list(yaml.safe_load_all(text))


def test_the_backup_restores_in_another_cluster(fleet):
    east, west = fleet["east"], fleet["west"]
    east.apply(guestbook())
    east.request("service/guestbook", "PUT /entries/1", "hello")
    written = east.fill("deployment/guestbook", "/data")

    backup = east.backup()
    west.restore(backup)

    assert (backup.method, backup.claims) == ("velero", ("guestbook",))
    assert west.request("service/guestbook", "GET /entries").json() == {"1": "hello"}
    assert west.checksum("deployment/guestbook", "/data") == written


def test_the_backup_restores_in_another_namespace(fleet):
    west = fleet["west"]
    west.apply(guestbook())
    west.request("service/guestbook", "PUT /entries/1", "hello")

    copy = west.restore(west.backup(), f"{west.namespace}-copy")

    entries = west.request("service/guestbook", "GET /entries", namespace=copy)
    assert entries.json() == {"1": "hello"}


def test_a_skipped_host_path_volume_fails_the_backup(fleet):
    claim, *others = guestbook()
    claim["metadata"]["annotations"] = {"volumeType": "hostPath"}
    fleet["east"].apply([claim, *others])

    with pytest.raises(AssertionError, match="volumeType: local"):
        fleet["east"].backup()


def test_a_failed_hook_fails_the_backup(fleet):
    claim, deployment, _ = guestbook()
    hook = {"pre.hook.backup.velero.io/command": '["python3", "-c", "exit(3)"]'}
    deployment["spec"]["template"]["metadata"]["annotations"] = hook
    fleet["east"].apply([claim, deployment])

    with pytest.raises(AssertionError, match="PartiallyFailed"):
        fleet["east"].backup()


def test_an_excluded_object_fails_the_restore(fleet):
    metadata = {"name": "flags", "labels": {"velero.io/exclude-from-backup": "true"}}
    fleet["east"].apply([SETTINGS, {**SETTINGS, "metadata": metadata}])
    backup = fleet["east"].backup()

    with pytest.raises(AssertionError, match="flags"):
        fleet["west"].restore(backup)


def test_a_pod_that_fits_no_node_fails_the_restore_before_the_timeout(fleet):
    claim, deployment, _ = guestbook()
    node = fleet["east"].resource("v1", "Node").list()[-1]["metadata"]["name"]
    deployment["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    fleet["east"].apply([claim, deployment])
    backup = fleet["east"].backup()

    with pytest.raises(AssertionError, match="selector"):
        fleet["west"].restore(backup)


def test_velero_still_restores_after_a_failed_restore(fleet):
    fleet["east"].apply(SETTINGS)

    fleet["west"].restore(fleet["east"].backup(), timeout=60)

    assert fleet["west"].get("configmap/settings")


def test_the_earlier_tests_have_left_nothing(fleet):
    for kind in ("Backup", "Restore", "BackupRepository"):
        assert fleet["east"].resource("velero.io/v1", kind).list() == []
    assert fleet["west"].resource("velero.io/v1", "Restore").list() == []

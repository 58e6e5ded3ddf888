"""A Velero Schedule counts for a claim if its last Backup saved that volume, in a place outside the cluster."""

import json
from functools import partial

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.models.backups.tools import THEN_BACK_UP, State, Survives
from pytest_k8sha.systems.velero.backup_tools import BACKUP_TOOLS
from pytest_k8sha.systems.velero.template import LEFT_OUT
from tests.unit.lint.test_stateful import findings
from tests.unit.models.diagnosis.test_health import HOUR, ago, make
from tests.unit.systems.recovery_points.sample import (
    MINIO_URL,
    YEAR,
    best_answer,
    claim,
)

answer = partial(best_answer, BACKUP_TOOLS)
API = "velero.io/v1"
FILES = {"defaultVolumesToFsBackup": True}
MOVED = {"snapshotMoveData": True}
UNITY = "csi-unity.dellemc.com"


def installation(driver="", **config):
    arguments = ["server", "--features=EnableCSI"] if driver else ["server"]
    pod = {"containers": [{"name": "velero", "image": "velero/velero:v1.18.1", "args": arguments}]}
    location = {"provider": "aws", "objectStorage": {"bucket": "backups"}, "config": config}
    agent = make("apps/v1/DaemonSet", "node-agent")
    return [
        make("apps/v1/Deployment", spec={"template": {"spec": pod}}),
        agent,
        make("v1/Pod", spec={"nodeName": "node"}, owner=agent),
        make("v1/Node", labels={"topology.kubernetes.io/region": "us-east-1"}),
        make(f"{API}/BackupStorageLocation", "default", spec=location),
        make(f"{API}/VolumeSnapshotLocation", spec={"provider": "aws"}),
        {**make("snapshot.storage.k8s.io/v1/VolumeSnapshotClass"), "driver": driver},
    ]


def scheduled(template, **status):
    """Returns a Schedule and its Backup."""
    spec = {"schedule": "@daily", "template": template}
    progress = {"totalItems": 46, "itemsBackedUp": 46}
    status = {"phase": "Completed", "startTimestamp": ago(HOUR), "progress": progress, **status}
    labels = {"velero.io/schedule-name": "nightly"}
    return [
        make(f"{API}/Schedule", "nightly", spec=spec, status={"phase": "Enabled"}, age=YEAR),
        make(f"{API}/Backup", "nightly-1", spec=template, status=status, labels=labels, age=HOUR),
    ]


def pod_volume(kind, labels, status, annotations=None, **spec):
    spec |= {"pod": {"namespace": "shop", "name": "db-0"}, "volume": "files"}
    spec |= {"backupStorageLocation": "default", "repoIdentifier": ""}
    return make(
        f"{API}/{kind}", spec=spec, status=status, labels=labels, annotations=annotations or {}
    )


def files_of(name, phase="Completed"):
    labels = {"velero.io/backup-name": "nightly-1"}
    status = {"phase": phase, "snapshotID": f"of-{name}"}
    return pod_volume("PodVolumeBackup", labels, status, {"velero.io/pvc-name": name}, node="node")


def transfer(kind, labels, **spec):
    spec |= {
        "sourceNamespace": "shop",
        "backupStorageLocation": "default",
        "operationTimeout": "10m",
    }
    return make(
        f"velero.io/v2alpha1/{kind}", spec=spec, status={"phase": "Completed"}, labels=labels
    )


def upload_of(name):
    return transfer(
        "DataUpload", {"velero.io/backup-name": "nightly-1"}, sourcePVC=name, snapshotType="CSI"
    )


@pytest.mark.parametrize(
    ("objects", "state"),
    [
        pytest.param([*scheduled(FILES), files_of("data")], State.COVERED, id="files"),
        pytest.param([*scheduled(FILES), files_of("logs")], State.NO_DATA, id="other-files"),
        pytest.param([*scheduled(MOVED), upload_of("data")], State.COVERED, id="moved"),
        pytest.param([*scheduled(MOVED), upload_of("logs")], State.NO_DATA, id="other-upload"),
        pytest.param(
            [scheduled(MOVED)[0], scheduled({})[1], upload_of("logs")],
            State.UNKNOWN,
            id="just-corrected",
        ),
        pytest.param(scheduled({}, csiVolumeSnapshotsCompleted=1), State.COVERED, id="snapshot"),
        pytest.param(scheduled({}), State.NO_DATA, id="no-snapshot"),
        pytest.param(
            [*scheduled(FILES, expiration=ago(60)), files_of("data")], State.INACTIVE, id="expired"
        ),
        pytest.param(
            [*scheduled(FILES, phase="PartiallyFailed"), files_of("data")],
            State.UNKNOWN,
            id="partial",
        ),
        pytest.param(
            [*scheduled(FILES, phase="PartiallyFailed"), files_of("data", "Failed")],
            State.INACTIVE,
            id="copy-failed",
        ),
        pytest.param(
            scheduled(
                {**FILES, "includedResources": ["persistentvolumeclaims", "persistentvolumes"]}
            ),
            State.NO_DATA,
            id="without-pods",
        ),
    ],
)
@pytest.mark.parametrize("view", [dict, redact])
def test_the_state_of_a_schedule_on_a_cluster_and_on_its_copy(objects, state, view):
    assert answer(map(view, [*installation("ebs.csi.aws.com"), *objects])).state is state


@pytest.mark.parametrize("template", [FILES, {}])
def test_a_claim_that_is_newer_than_the_backup_has_no_recovery_point(template):
    objects = [*installation(), *scheduled(template, volumeSnapshotsCompleted=1), files_of("data")]
    result = answer(objects, claim(age=60))
    assert (result.state, result.last_success) == (State.UNKNOWN, "")


@pytest.mark.parametrize("template", [FILES, {}])
@pytest.mark.parametrize("view", [dict, redact])
def test_a_storage_location_inside_the_cluster_is_lost_with_it(template, view):
    objects = [
        *installation(s3Url=MINIO_URL),
        *scheduled(template, volumeSnapshotsCompleted=1),
        files_of("data"),
    ]
    assert answer(map(view, objects)).state is State.IN_CLUSTER


def test_a_copy_keeps_no_credentials_of_an_endpoint():
    objects = installation(
        s3Url="https://me:hunter2@s3.example.com/hunter2", storeEndpoint="me:hunter2@example.com"
    )
    assert "hunter2" not in str(list(map(redact, objects)))


@pytest.mark.parametrize(("template", "state"), [({}, State.IN_CLUSTER), (MOVED, State.COVERED)])
def test_csi_snapshots_stay_in_their_array_unless_they_are_moved(template, state):
    """The set-up of https://github.com/velero-io/velero/issues/5794, and its remedy."""
    velero = installation(UNITY, s3Url="https://s3.wasabisys.com")
    objects = [*velero, *scheduled(template, csiVolumeSnapshotsCompleted=1), upload_of("data")]
    assert answer(objects, claim(driver=UNITY)).state is state


@pytest.mark.parametrize(
    ("template", "survives"), [({}, Survives.CLUSTER), (FILES, Survives.REGION)]
)
def test_ebs_snapshots_do_not_reach_the_region_of_the_bucket(template, survives):
    """The set-up of https://github.com/velero-io/velero/issues/2107, and its remedy."""
    objects = [
        *installation(region="us-west-2"),
        *scheduled(template, volumeSnapshotsCompleted=1),
        files_of("data"),
    ]
    assert answer(objects).survives is survives


def test_a_manual_backup_whose_snapshots_all_failed_hides_no_claim():
    """The Backup of https://github.com/velero-io/velero/issues/5815."""
    unrelated, _ = scheduled({"includedNamespaces": ["blog"]})
    _, backup = scheduled(
        {"includedNamespaces": ["*"]}, phase="PartiallyFailed", errors=5, volumeSnapshotsAttempted=5
    )
    backup["metadata"]["labels"] = {}

    assert answer([*installation(), unrelated, backup]).state is State.NOT_SELECTED


def restored_files(name):
    labels = {"velero.io/restore-name": "test"}
    return pod_volume(
        "PodVolumeRestore",
        labels,
        {"phase": "Completed"},
        snapshotID=f"of-{name}",
        sourceNamespace="shop",
    )


def download_of(name):
    target = {"namespace": "scratch", "pvc": name, "pv": ""}
    return transfer(
        "DataDownload", {"velero.io/restore-name": "test"}, targetVolume=target, snapshotID="a"
    )


@pytest.mark.parametrize("record", [restored_files, download_of])
@pytest.mark.parametrize(
    ("name", "phase", "expected"),
    [("data", "Completed", ago(60)), ("logs", "Completed", ""), ("data", "PartiallyFailed", "")],
)
def test_only_a_completed_restore_of_this_volume_is_shown(record, name, phase, expected):
    restore = make(
        f"{API}/Restore", "test", status={"phase": phase, "completionTimestamp": ago(60)}
    )
    objects = [*installation(), *scheduled(FILES), files_of("data"), restore, record(name)]
    assert answer(objects).last_restore == expected


@pytest.mark.parametrize(
    ("template", "is_reported"),
    [
        ({**FILES, "includedResources": ["persistentvolumeclaims", "persistentvolumes"]}, True),
        ({**FILES, "includedNamespaceScopedResources": ["pvc", "deployments"]}, True),
        ({**FILES, "excludedResources": ["Pod"]}, True),
        ({**MOVED, "snapshotVolumes": False, "defaultVolumesToFsBackup": False}, True),
        ({**FILES, "includedResources": ["po", "pvc", "pv"]}, False),
        ({**FILES, "includedResources": ["*"]}, False),
        ({**FILES, "includedResources": ["secrets"]}, False),
        ({"includedResources": ["pvc", "pv"]}, False),
    ],
)
def test_the_linter_reports_settings_that_prevent_the_requested_copy(template, is_reported):
    schedule, _ = scheduled(template)
    schedule["metadata"] = {"name": "nightly", "namespace": "velero"}

    codes = [finding.code for finding in findings({"schedule.json": json.dumps(schedule)})]
    assert codes == (["no-volume-data"] if is_reported else [])


@pytest.mark.parametrize(("namespace", "state"), [("shop", State.BLOCKED), ("blog", State.COVERED)])
def test_the_repository_of_the_namespace_must_be_ready(namespace, state):
    spec = {
        "backupStorageLocation": "default",
        "volumeNamespace": namespace,
        "maintenanceFrequency": "1h",
    }
    repository = make(f"{API}/BackupRepository", spec=spec, status={"phase": "NotReady"})
    assert answer([*installation(), *scheduled(FILES), files_of("data"), repository]).state is state


@pytest.mark.parametrize(("hours_left", "state"), [(2, State.UNKNOWN), (23, State.COVERED)])
def test_a_backup_must_be_kept_until_the_next_one(hours_left, state):
    objects = scheduled(FILES, expiration=ago(-hours_left * HOUR))
    assert answer([*installation(), *objects, files_of("data")]).state is state


@pytest.mark.parametrize("kind", ["Pod", "Deployment"])
@pytest.mark.parametrize(
    ("names", "is_reported"),
    [
        ("files-pvc", True),
        ("logs, data", True),
        ("logs", False),
        ("data,injected", False),
        ("", False),
    ],
)
def test_the_linter_reports_an_annotation_that_names_no_volume(kind, names, is_reported):
    volumes = [
        {"name": "data", "persistentVolumeClaim": {"claimName": "files-pvc"}},
        {"name": "logs"},
    ]
    pod = {
        "metadata": {"name": "web", "annotations": {"backup.velero.io/backup-volumes": names}},
        "spec": {"containers": [{"name": "web", "image": "web:1"}], "volumes": volumes},
    }
    obj = {"apiVersion": "v1", "kind": kind, **pod}
    if kind == "Deployment":
        pod["metadata"]["labels"] = {"app": "web"}
        spec = {"selector": {"matchLabels": {"app": "web"}}, "template": pod}
        obj |= {"apiVersion": "apps/v1", "metadata": {"name": "web"}, "spec": spec}

    codes = [finding.code for finding in findings({"web.json": json.dumps(obj)})]
    assert ("unknown-volume" in codes) is is_reported


@pytest.mark.parametrize(
    ("earlier", "state"),
    [
        ({"labelSelector": {"matchLabels": {"app": "vault"}}}, State.UNKNOWN),
        ({"orLabelSelectors": [{"matchLabels": {"app": "vault"}}]}, State.UNKNOWN),
        ({"excludedResources": ["persistentvolumeclaims"]}, State.UNKNOWN),
        ({"labelSelector": {"matchLabels": {"app": "db"}}}, State.COVERED),
        ({"excludedResources": ["volumesnapshots.snapshot.storage.k8s.io"]}, State.COVERED),
    ],
)
@pytest.mark.parametrize("view", [dict, redact])
def test_a_backup_from_before_a_correction_counts_only_if_it_selected_the_claim(
    earlier, state, view
):
    """The snapshot that the Backup counts may be that of another claim."""
    schedule, _ = scheduled({})
    _, backup = scheduled(earlier, volumeSnapshotsCompleted=1)

    result = answer(map(view, [*installation(), schedule, backup]), claim(labels={"app": "db"}))

    assert result.state is state
    assert bool(result.last_success) is (state is State.COVERED)


@pytest.mark.parametrize(
    ("mistake", "phase"),
    [
        ({"excludedResources": ["pods"]}, "Completed"),
        ({"excludedResources": ["persistentvolumeclaims"]}, "Completed"),
        ({"storageLocation": "gone"}, "FailedValidation"),
    ],
)
def test_a_corrected_schedule_fails_until_the_backup_that_its_remedy_asks_for(mistake, phase):
    others = [*installation(), files_of("logs")]
    wrong, earlier = scheduled(FILES | mistake, phase=phase)
    corrected, later = scheduled(FILES)

    assert answer([*others, wrong, earlier]).remedy.endswith(THEN_BACK_UP)
    assert answer([*others, corrected, earlier]).state > State.UNKNOWN
    assert answer([*others, corrected, later, files_of("data")]).state is State.COVERED


def test_no_change_of_the_schedule_includes_a_pod_with_the_label_that_excludes_it():
    data = claim()
    data.pods[0]["metadata"]["labels"] = {LEFT_OUT: "true"}

    result = answer([*installation(), *scheduled(FILES)], data)

    assert result.state is State.NO_DATA
    assert LEFT_OUT in result.remedy


@pytest.mark.parametrize(("driver", "can_snapshot"), [(UNITY, True), (None, False)])
def test_csi_snapshots_are_advised_only_for_a_csi_volume(driver, can_snapshot):
    data = claim(driver=driver)
    data.pods.clear()

    result = answer([*installation(), *scheduled(FILES)], data)

    assert result.state is State.NO_DATA
    assert ("snapshotMoveData" in result.remedy) is can_snapshot


def test_no_resource_filter_includes_volumes_while_cluster_resources_are_off():
    template = {"includeClusterResources": False, "includedResources": ["*"]}

    result = answer([*installation(), *scheduled(template)])

    assert result.state is State.NO_DATA
    assert "includeClusterResources" in result.remedy

"""Backups of Velero: what a restore of an archive must bring, by resource modifiers too, and what is said of hooks."""

from __future__ import annotations

import copy
import json
import os
import tarfile
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from pytest_k8sha.clusters.cleanup import run_recovery
from pytest_k8sha.clusters.kube.resources import Event
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import FileProblems, Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.systems.velero import backup_checks as velero
from pytest_k8sha.systems.velero import expected, hooks, modifiers, operations, server, volumes
from pytest_k8sha.systems.velero.archive import Stored, read
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan
from tests import detection
from tests.unit.velero_backups import CLAIM, DAY, rules, stored, wanted


def test_modifiers_do_what_velero_does(tmp_path: Path) -> None:
    """The examples of Velero's documentation: JSON patches in order, a test that does not hold, merge patches."""
    found = rules(
        "- conditions: {groupResource: persistentvolumeclaims, resourceNameRegex: '^mysql.*$', namespaces: [shop]}\n"
        "  patches:\n"
        "  - {operation: test, path: /spec/storageClassName, value: standard}\n"
        "  - {operation: replace, path: /spec/storageClassName, value: premium}\n"
        "  - {operation: remove, path: /metadata/labels/test}\n"
        "  - {operation: add, path: /metadata/labels/number, value: '\"7\"'}\n"
        "- conditions: {groupResource: persistentvolumeclaims, labelSelector: {matchLabels: {tier: gold}}}\n"
        '  mergePatches: [{patchData: \'{"metadata": {"labels": {"tier": null}}}\'}]\n'
        "- conditions: {groupResource: persistentvolumeclaims}\n"
        "  patches:\n"
        "  - {operation: test, path: /spec/storageClassName, value: other}\n"
        "  - {operation: replace, path: /spec/storageClassName, value: wrong}\n",
        tmp_path,
    )
    before = copy.deepcopy(CLAIM)
    made = found.applied(CLAIM, "persistentvolumeclaims")
    assert made["spec"]["storageClassName"] == "premium"
    assert made["metadata"]["labels"] == {"number": "7"}
    assert before == CLAIM


def test_a_date_in_a_merge_patch_is_a_text(tmp_path: Path) -> None:
    """As Velero reads it: the restored object has the text, and would not be equal to a date."""
    found = rules(
        "- conditions: {groupResource: persistentvolumeclaims}\n"
        "  mergePatches: [{patchData: 'metadata: {annotations: {since: 2026-01-01}}'}]\n",
        tmp_path,
    )
    assert found.applied(CLAIM, "persistentvolumeclaims")["metadata"]["annotations"] == {
        "since": "2026-01-01"
    }


@pytest.mark.parametrize(
    ("conditions", "fits"),
    [
        ("{groupResource: '*'}", True),
        ("{groupResource: 'persistent*'}", True),
        ("{groupResource: deployments.apps}", False),
        ("{groupResource: '**', namespaces: [other]}", False),
        ("{groupResource: '**', namespaces: ['sh*']}", True),
        ("{groupResource: '**', resourceNameRegex: '^sql'}", False),
        ("{groupResource: '**', labelSelector: {matchLabels: {tier: iron}}}", False),
        ("{groupResource: '**', matches: [{path: /spec/storageClassName, value: standard}]}", True),
        ("{groupResource: '**', matches: [{path: /spec/nothing/there, value: standard}]}", False),
    ],
)
def test_which_objects_a_modifier_is_for(conditions: str, fits: bool, tmp_path: Path) -> None:
    """By kind, namespace, name, labels and values, all of them together."""
    text = f"- conditions: {conditions}\n  patches: [{{operation: remove, path: /spec}}]\n"
    made = rules(text, tmp_path).applied(CLAIM, "persistentvolumeclaims")
    assert ("spec" not in made) is fits


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("true", True),
        ("12", 12),
        ("1.5", 1.5),
        ("null", None),
        ('"12"', "12"),
        ('{"a": [1]}', {"a": [1]}),
        ("x", "x"),
    ],
)
def test_values_of_patches_are_read_as_velero_reads_them(text: str, value: Any) -> None:
    """A number, a boolean or JSON unless it stands in quotes."""
    assert modifiers._value(text) == value


def test_what_cannot_be_worked_out_is_refused_at_once(tmp_path: Path) -> None:
    """Strategic patches, copies and mistakes, all at once, before a cluster is touched: also by the plan."""
    text = (
        "- conditions: {groupResource: pods}\n  strategicPatches: [{patchData: '{}'}]\n"
        "- conditions: {group: pods}\n  patches: [{operation: copy, path: /spec}]\n"
        "- conditions: {groupResource: pods}\n"
        "- conditions: {groupResource: pods}\n  mergePatches: [{patchData: 'a: ['}]\n"
    )
    with pytest.raises(FileProblems) as caught:
        rules(text, tmp_path)
    said = str(caught.value)
    assert "strategic merge patch" in said
    assert "groupResource" in said
    assert "operation" in said
    assert "a rule with both or neither" in said
    assert "patchData" in said
    (tmp_path / "plan.yaml").write_text(
        "velero: {store: {name: s, bucket: b}, namespaces: [a], modifiers: modifiers.yaml}\n"
    )
    with pytest.raises(FileProblems, match="strategic merge patch"):
        plan.load(tmp_path / "plan.yaml")


def test_containers_that_velero_puts_into_pods_do_not_count() -> None:
    """One waits for the volumes, one is asked for by an annotation, and may have a name that Velero made up."""
    marks = {"init.hook.restore.velero.io/container-name": "seed"}
    names = ["restore-wait", "seed", "velero-restore-init-deadfeed", "own"]
    spec = {"initContainers": [{"name": name} for name in names]}
    one: dict[str, Any] = {
        "kind": "Pod",
        "metadata": {"name": "p", "annotations": marks},
        "spec": spec,
    }
    assert expected.without_velero_containers(one)["spec"] == {"initContainers": [{"name": "own"}]}
    assert one["spec"]["initContainers"][0]["name"] == "restore-wait"


def pod(**annotations: str) -> dict[str, Any]:
    marks = {f"{name}.hook.backup.velero.io/command": value for name, value in annotations.items()}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "p", "namespace": "n", "annotations": marks},
    }


def flush(*, twice: bool = False, **rule: Any) -> dict[str, Any]:
    """The spec of a backup with a hook of its own, before and after; ``twice``: with two of one name."""
    command = [{"exec": {"command": ["flush"]}}]
    hook = {"name": "flush", "pre": command, "post": command, **rule}
    return {"hooks": {"resources": [hook, hook] if twice else [hook]}}


@pytest.mark.parametrize(
    ("backup", "verdict"),
    [
        (stored(pod(pre="a", post="b"), hooks={"hooksAttempted": 2}), Verdict.PASSED),
        (stored(pod(pre="a", post="b"), hooks={"hooksAttempted": 1}), Verdict.FAILED),
        (stored(pod(pre="a"), hooks={"hooksAttempted": 1, "hooksFailed": 1}), Verdict.FAILED),
        (stored(hooks={"hooksAttempted": 1, "hooksFailed": 1}), Verdict.FAILED),
        (stored(pod(), spec=flush(), hooks={"hooksAttempted": 2}), Verdict.PASSED),
        (stored(pod(), spec=flush()), Verdict.FAILED),
        (
            stored(pod(), spec=flush(includedNamespaces=["m"]), hooks={"hooksAttempted": 2}),
            Verdict.FAILED,
        ),
        (stored(pod(), spec=flush(labelSelector={"matchLabels": {"a": "b"}})), Verdict.FAILED),
        (stored(pod(pre="a"), spec=flush(), hooks={"hooksAttempted": 2}), Verdict.PASSED),
        (stored(pod(), spec=flush(twice=True), hooks={"hooksAttempted": 2}), Verdict.INCONCLUSIVE),
    ],
)
def test_hooks(backup: Stored, verdict: Verdict) -> None:
    """Declared and not tried fails as one that failed does, also of a pod that is not in the archive for it, and one of
    the backup that is for no pod. What a pod declares itself takes the place of the backup's. Of two with one name
    Velero tells what became of the first."""
    judge = Judge()
    hooks.check_backup_hooks(backup, judge)
    assert judge.conclude()[0] is verdict


def test_a_backup_that_does_not_tell_of_hooks_leaves_them_open() -> None:
    """As those of old versions of Velero, and those that failed at once."""
    backup, judge = stored(pod(pre="a")), Judge()
    del backup.about["status"]["hookStatus"]
    hooks.check_backup_hooks(backup, judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_without_hooks_there_is_nothing_to_say() -> None:
    """No hook is no hook that ran."""
    with pytest.raises(NotEvaluated):
        hooks.check_backup_hooks(stored(pod()), Judge())


def keep(
    folder: Path,
    name: str,
    spaces: list[str],
    written: float,
    phase: str = "Completed",
    *,
    prefix: str = "",
    **spec: Any,
) -> Path:
    """Puts a backup into the store, as Velero does; returns its archive."""
    place = folder / "store" / prefix / "backups" / name
    place.mkdir(parents=True)
    own = {"excludedNamespaceScopedResources": ["volumesnapshots.snapshot.storage.k8s.io"]}
    about = {"spec": {"includedNamespaces": spaces, **own, **spec}, "status": {"phase": phase}}
    (place / "velero-backup.json").write_text(json.dumps(about))
    with tarfile.open(place / f"{name}.tar.gz", "w:gz") as tar:
        tar.add(place / "velero-backup.json", "metadata/any.json")
    os.utime(place / f"{name}.tar.gz", (written, written))
    return place / f"{name}.tar.gz"


def planned(folder: Path, namespaces: list[str], backup: str = "") -> VeleroPlan:
    store = {"name": "s", "folder": folder / "store"}
    return VeleroPlan.model_validate({"store": store, "namespaces": namespaces, "backup": backup})


def test_the_newest_backup_of_the_namespaces_is_read(tmp_path: Path) -> None:
    """Of two schedules in one store, one for each team: the other team's backup is younger and says nothing. Where none
    is for the namespaces the newest is judged, and lacks everything. One whose volumes are still copied is not judged
    unless it is meant."""
    specs = {"shop-1": ["shop"], "shop-2": ["sh*"], "bank-3": ["bank"]}
    for number, (name, spaces) in enumerate(specs.items()):
        keep(tmp_path, name, spaces, number)
    keep(tmp_path, "shop-4", ["shop"], 4, "WaitingForPluginOperations")
    for namespaces, backup, name in (
        (["shop"], "", "shop-2"),
        (["bank"], "", "bank-3"),
        (["shop", "bank"], "", "bank-3"),
        (["bank"], "shop-1", "shop-1"),
        (["shop"], "shop-4", "shop-4"),
    ):
        assert read(planned(tmp_path, namespaces, backup=backup), tmp_path).name == name


def test_a_backup_of_a_few_kinds_gives_way_to_a_whole_one(tmp_path: Path) -> None:
    """Secrets are saved each hour, and everything each night; another team's backup is the newest. Where the whole one
    is too old, what there is since is judged, and lacks the rest. By the labels of the plan a backup is whole."""
    gold = {"labelSelector": {"matchLabels": {"tier": "gold"}}}
    keep(tmp_path, "night", ["shop"], 0, excludedNamespaceScopedResources=["events"])
    keep(tmp_path, "gold", ["shop"], 1, **gold)
    keep(tmp_path, "hour", ["shop"], DAY - 60, includedResources=["secrets"])
    keep(tmp_path, "bank", ["bank"], DAY)
    given = planned(tmp_path, ["shop"])
    assert read(given, tmp_path).name == "night"
    assert read(given.model_copy(update={"labels": {"tier": "gold"}}), tmp_path).name == "gold"
    assert read(given.model_copy(update={"max_age": DAY / 2}), tmp_path).name == "hour"


def test_the_backups_of_another_cluster_are_not_read(tmp_path: Path) -> None:
    """It keeps them in the same store, in a folder beside that of the plan or below it. The plan may write the folder
    with slashes, as Velero's own location may."""
    for number, prefix in enumerate(["", "prod", "prod-dr", "prod/west"]):
        keep(tmp_path, f"shop-{number}", ["shop"], number, prefix=prefix)
    given = planned(tmp_path, ["shop"])
    for prefix, name in {
        "": "shop-0",
        "prod": "shop-1",
        "/prod/": "shop-1",
        "prod/west": "shop-3",
    }.items():
        store = given.store.model_copy(update={"prefix": prefix})
        assert read(given.model_copy(update={"store": store}), tmp_path).name == name
        with pytest.raises(Inconclusive, match="holds no backup shop-2 in "):
            read(given.model_copy(update={"store": store, "backup": "shop-2"}), tmp_path)


@pytest.mark.parametrize("prefix", ["", "prod"])
def test_the_folder_of_the_backups_may_be_given(tmp_path: Path, prefix: str) -> None:
    """Instead of that of the storage location, which may be called `backups` itself."""
    given = planned(tmp_path, ["shop"])
    folder = f"{prefix}/backups/".lstrip("/")
    store = given.store.model_copy(update={"prefix": folder})
    for number, place in enumerate([prefix, folder]):
        keep(tmp_path, f"shop-{number}", ["shop"], 0, prefix=place)
        assert read(given.model_copy(update={"store": store}), tmp_path).name == f"shop-{number}"


def test_where_velero_is_at_work_on_the_only_backup_nothing_is_judged(tmp_path: Path) -> None:
    """It is neither good nor bad yet."""
    keep(tmp_path, "shop-1", ["shop"], 1, "InProgress")
    with pytest.raises(Inconclusive, match="still in progress"):
        read(planned(tmp_path, ["shop"]), tmp_path)


def test_a_cut_archive_is_no_backup(tmp_path: Path) -> None:
    """Velero says Completed of it. The check of what it holds fails, and those that need its objects are open."""
    archive = keep(tmp_path, "shop-1", ["shop"], 1)
    archive.write_bytes(archive.read_bytes()[:100])
    wanted, nobody, judge = planned(tmp_path, ["shop"]), cast(Any, None), Judge()
    found = read(wanted, tmp_path)
    velero.check_complete(nobody, found, wanted, judge)
    assert detection.failures(judge) == [("backup shop-1", "unreadable-backup")]
    assert "shop-1.tar.gz" in judge.conclude()[1]
    for look in (
        lambda: hooks.check_backup_hooks(found, Judge()),
        lambda: volumes.check_volume_data(found, wanted, Judge()),
    ):
        with pytest.raises(Inconclusive, match="cannot be read"):
            look()


def test_what_may_have_got_its_labels_since_is_not_passed(monkeypatch: pytest.MonkeyPatch) -> None:
    """An object that the backup lacks, and that was edited after it: perhaps it had its labels long before."""
    config = {"apiVersion": "v1", "kind": "ConfigMap"}
    meta = {
        "namespace": "shop",
        "labels": {"tier": "gold"},
        "creationTimestamp": stamp(NOW - 9 * DAY),
    }
    old, edited = ({**config, "metadata": {**meta, "name": name}} for name in ("old", "edited"))
    edited["metadata"] = {**edited["metadata"], "managedFields": [{"time": stamp(NOW - 60)}]}
    backup = made()
    backup.held = {Key.of(old): old}
    judge, cluster = Judge(), cast(Any, None)
    monkeypatch.setattr(
        velero.backups, "inventory", lambda _: ({Key.of(one): one for one in (old, edited)}, {})
    )
    velero.check_complete(cluster, backup, wanted(labels={"tier": "gold"}), judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE, judge.findings


def stamp(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


WITHOUT_SERVER = SimpleNamespace(discovery=SimpleNamespace(preferred=[]))
"""A client that shows no Deployment of Velero."""
NOW = 1_000_000_000.0


def location(name: str = "default", phase: str = "Available", ahead: float = 0) -> dict[str, Any]:
    """A storage location of which Velero took a note half a minute ago, by a clock that is so many seconds ahead."""
    return {
        "metadata": {
            "name": name,
            "managedFields": [{"time": stamp(NOW - 30), "fieldsV1": {"f:status": {}}}],
        },
        "status": {"phase": phase, "lastValidationTime": stamp(NOW - 30 + ahead)},
    }


def made(age: float = 3600, ahead: float = 0, **spec: Any) -> Stored:
    """A good backup."""
    backup = stored(spec=spec)
    times = {"startTimestamp": -age, "completionTimestamp": 9 - age, "expiration": 30 * DAY}
    backup.about["status"] |= {
        "phase": "Completed",
        **{key: stamp(NOW + ahead + at) for key, at in times.items()},
    }
    return backup


@pytest.mark.parametrize(
    ("ahead", "age", "verdict"),
    [
        (0, 3600, Verdict.PASSED),
        (0, 2 * DAY, Verdict.FAILED),
        (DAY / 2, 3600, Verdict.PASSED),
        (-DAY / 2, 3600, Verdict.PASSED),
        (2 * DAY, 3600, Verdict.INCONCLUSIVE),
        (-2 * DAY, 3600, Verdict.INCONCLUSIVE),
        (None, 3600, Verdict.INCONCLUSIVE),
    ],
)
def test_ages_count_on_the_clock_of_velero(
    ahead: float | None, age: float, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It writes the times of its backups, and may be ahead of the API server's clock or behind it. By more than a day,
    which a backup may be old, no age is believed; nor where the offset is unknown."""
    place, backup = location(ahead=ahead or 0), made(age, ahead or 0)
    if ahead is None:
        del place["metadata"]["managedFields"]
    schedule = {"metadata": {"name": "s"}, "spec": {}, "status": {"phase": "Enabled"}}
    known = {
        "metadata": {"labels": {velero.SCHEDULE: "s"}},
        "spec": {"ttl": "720h"},
        "status": backup.status,
    }
    there = {
        "BackupStorageLocation": [place],
        "Schedule": [schedule],
        "Backup": [known],
        "Namespace": [],
    }
    monkeypatch.setattr(velero.control_plane, "clock", lambda _: Interval(NOW, NOW + 1))
    cluster: Any = SimpleNamespace(
        kinds=[],
        client=WITHOUT_SERVER,
        resource=lambda _, kind: SimpleNamespace(
            list=lambda *_: there[kind], find=lambda *_: known
        ),
    )
    for look in (
        lambda j: velero.check_status(cluster, backup, wanted(), j),
        lambda j: velero.check_schedules(cluster, wanted(), j),
    ):
        judge = Judge()
        look(judge)
        assert judge.conclude()[0] is verdict, judge.findings


@pytest.mark.parametrize(
    ("spec", "labels", "code"),
    [
        ({}, {}, ""),
        ({"includedNamespaces": ["crm"]}, {}, "no-completed-backup"),
        ({"storageLocation": "prod"}, {}, "no-completed-backup"),
        ({}, {"velero.io/exclude-from-backup": "true"}, "no-schedule"),
    ],
)
def test_a_schedule_needs_backups_of_its_own_with_the_namespace(
    spec: dict[str, Any], labels: dict[str, str], code: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One from before the schedule was for the namespace holds nothing of it. That of another cluster is known here by
    a location that is read alone, and its schedule may have the same name. A label leaves the whole namespace out."""
    schedule = {"metadata": {"name": "s"}, "spec": {}, "status": {"phase": "Enabled"}}
    backup = {
        "metadata": {"labels": {velero.SCHEDULE: "s"}},
        "spec": {"ttl": "720h", **spec},
        "status": made().status,
    }
    there = {
        "BackupStorageLocation": [
            location(),
            location("prod") | {"spec": {"accessMode": "ReadOnly"}},
        ],
        "Schedule": [schedule],
        "Backup": [backup],
        "Namespace": [{"metadata": {"name": "shop", "labels": labels}}],
    }
    monkeypatch.setattr(velero.control_plane, "clock", lambda _: Interval(NOW, NOW + 1))
    cluster: Any = SimpleNamespace(
        kinds=[],
        client=WITHOUT_SERVER,
        resource=lambda _, kind: SimpleNamespace(list=lambda *_: there[kind]),
    )
    judge = Judge()
    velero.check_schedules(cluster, wanted(), judge)
    assert detection.failures(judge) == ([("namespace shop", code)] if code else [])


def test_a_schedule_without_a_spec_backs_up_nothing():
    objects = {"Schedule": [{"metadata": {"name": "s"}, "status": {"phase": "FailedValidation"}}]}
    cluster = SimpleNamespace(
        kinds=[], resource=lambda _, kind: SimpleNamespace(list=lambda *_: objects.get(kind, []))
    )
    judge = Judge()

    velero.check_schedules(cluster, wanted(), judge)

    assert detection.failures(judge) == [("namespace shop", "no-schedule")]


@pytest.mark.parametrize(
    ("kept", "known", "verdict"),
    [
        ("default", None, Verdict.PASSED),
        ("offsite", None, Verdict.FAILED),
        ("retired", None, Verdict.FAILED),
        ("offsite", "default", Verdict.PASSED),
        ("default", "offsite", Verdict.FAILED),
    ],
)
def test_the_location_of_the_backup_counts(
    kept: str, known: str | None, verdict: Verdict, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One that is there and available does not help where the backup is in another, and one that is unused does no
    harm. It may have got another name since, by which Velero knows the backup."""
    found = known and {"spec": {"storageLocation": known}}
    monkeypatch.setattr(velero.control_plane, "clock", lambda _: Interval(NOW, NOW + 1))
    for others in ([], [location("retired", "Unavailable")]):
        there = SimpleNamespace(
            list=lambda _, others=others: [location(), *others], find=lambda *_: found
        )
        cluster: Any = SimpleNamespace(resource=lambda *_, there=there: there)
        judge = Judge()
        velero.check_status(cluster, made(storageLocation=kept), wanted(), judge)
        assert judge.conclude()[0] is verdict, judge.findings


@pytest.mark.parametrize(
    ("status", "verdict"),
    [
        ({"phase": "Available", "lastValidationTime": "1970-01-02T00:00:00Z"}, Verdict.PASSED),
        (
            {"phase": "Available", "lastValidationTime": "1970-01-01T08:00:00Z"},
            Verdict.INCONCLUSIVE,
        ),
        ({"phase": "Available"}, Verdict.INCONCLUSIVE),
        ({"phase": "Unavailable", "lastValidationTime": "1970-01-01T08:00:00Z"}, Verdict.FAILED),
        ({}, Verdict.FAILED),
    ],
)
def test_an_old_answer_about_a_location_is_none(status: dict[str, str], verdict: Verdict) -> None:
    """Where Velero does not run any more its last words stay, whatever has become of the bucket."""
    judge = Judge()
    velero.available(
        judge, {"metadata": {"name": "default"}, "status": status}, Interval(86460, 86461)
    )
    assert judge.conclude()[0] is verdict


def test_plugins_are_ended_after_their_server(tmp_path: Path) -> None:
    """A server that was killed leaves them, and the journal does not have their numbers."""
    plugin = processes.start(
        ["sh", "-c", "sleep 60; :", tmp_path / "plugins" / server.PLUGIN], die_with_parent=True
    )
    try:
        # The command line is empty until the kernel completes the exec, which can be after `start` returns.
        eventually(
            lambda: processes.processes_by_path(tmp_path, programs=server.KIN),
            what="the plugin",
            timeout=30,
        )
        run_recovery._end_process({"place": str(tmp_path), "kin": server.KIN, "pid": None})
        assert plugin.wait(5) is not None
    finally:
        plugin.end(0)


@pytest.mark.parametrize(
    ("counts", "real", "verdicts"),
    [
        ((2, 0), True, ["passed"]),
        ((2, 1), True, ["failed"]),
        ((1, 1), True, ["failed"]),
        ((1, 0), True, ["inconclusive"]),
        ((0, 0), True, ["inconclusive"]),
        ((1, 0), False, ["not evaluated"]),
    ],
)
def test_a_hook_that_velero_does_not_tell_of_is_not_passed(
    counts: tuple[int, int], real: bool, verdicts: list[str]
) -> None:
    """Two restored pods declare a command: that none failed says nothing of one that was not tried."""
    pod = {"metadata": {"name": "cellar", "annotations": {hooks.AFTER: '["true"]'}}}
    cluster: Any = SimpleNamespace(
        capabilities=SimpleNamespace(known={"nodes:real"} if real else set())
    )
    judge, said = (
        Judge(),
        {"hookStatus": dict(zip(("hooksAttempted", "hooksFailed"), counts, strict=True))},
    )
    hooks.judge_restore_hooks(judge, cluster, [pod, pod], said)
    assert [str(finding.verdict) for finding in judge.findings] == verdicts


def test_the_first_end_of_a_restore_counts(fake_clock) -> None:
    """Velero may end a restore twice, and then tells of no hook any more."""
    meta = {"name": "r", "namespace": "velero", "resourceVersion": "1"}
    caught = [("Finalizing", 1), ("PartiallyFailed", 1), ("Completed", 0)]
    statuses = [{"phase": phase, "hookStatus": {"hooksFailed": count}} for phase, count in caught]

    def watch(*_, timeout, **__):
        yield from (Event("MODIFIED", {"metadata": meta, "status": each}) for each in statuses)
        clock.pause(timeout)

    restores = SimpleNamespace(watch=watch, create=lambda *_: {"metadata": meta})
    cluster: Any = SimpleNamespace(name="prod", resource=lambda *_: restores)
    restore = operations.Operation(cluster, "velero", "Restore", "r")
    restore.start({})

    assert restore.await_end(clock.Deadline(60))["status"]["hookStatus"] == {"hooksFailed": 1}
    del statuses[1:]
    assert restore.await_end(clock.Deadline(60))["status"]["phase"] == "Finalizing"

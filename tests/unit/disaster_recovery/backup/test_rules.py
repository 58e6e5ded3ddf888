"""Which objects a backup must hold, and in which order they come back."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli import manifests as command
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import ApiError, NotEvaluated, TransportError, UsageError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.disaster_recovery.backup.manifests import backup, completeness, restore
from pytest_k8sha.disaster_recovery.backup.manifests.backup import Backup, Key
from pytest_k8sha.disaster_recovery.backup.manifests.completeness import Class
from pytest_k8sha.disaster_recovery.backup.plan import EtcdPlan, ManifestsPlan, Objectives
from pytest_k8sha.faults.probes.interval import Interval
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.suites.restore import manifests
from pytest_k8sha.systems.etcd import restore_checks as etcd


def named(
    kind: str, name: str, namespace: str = "", *owners: str, api: str = "v1"
) -> dict[str, Any]:
    """An object with ``owners``, kinds that are its controllers."""
    meta: dict[str, Any] = {"name": name, **({"namespace": namespace} if namespace else {})}
    if owners:
        meta["ownerReferences"] = [
            {"kind": owner, "name": "o", "controller": True} for owner in owners
        ]
    return {"apiVersion": api, "kind": kind, "metadata": meta}


@pytest.mark.parametrize(
    "obj",
    [
        named("Secret", "system-credentials", "shop"),
        named("Deployment", "system-monitor", "shop", api="apps/v1"),
        named("RoleBinding", "system:shop", "shop", api="rbac.authorization.k8s.io/v1"),
        named("Namespace", "system-integration"),
        named("Namespace", "kube-monitoring"),
        named("ConfigMap", "rules", "kube-monitoring"),
        named("PersistentVolumeClaim", "orders-1", "shop", "Cluster"),
        named("Secret", "orders-superuser", "shop", "Cluster"),
        named("Endpoints", "old-database", "shop"),
        named("EndpointSlice", "old-database", "shop", api="discovery.k8s.io/v1"),
        named("Node", "worker-1", "longhorn-system", api="longhorn.io/v1beta2"),
        named("Event", "concert", "shop", api="example.com/v1"),
        {**named("Teacher", "ada", "school", api="example.com/v1"), "subjects": ["algebra"]},
    ],
    ids=lambda obj: f"{obj['kind']}-{obj['metadata']['name']}",
)
def test_what_only_looks_like_the_clusters_own_must_come_back(obj: dict[str, Any]) -> None:
    """Names that begin as the system's do, the claims and passwords of an operator, addresses that a user wrote, and
    kinds of other groups that are called as those of the cluster."""
    assert normalize.skipped(obj) == ""
    assert completeness.compare({Key.of(obj): obj}, {}).counts[Class.MISSING] == 1


@pytest.mark.parametrize(
    "obj",
    [
        named("Node", "worker-1"),
        named("Event", "started", "shop", api="events.k8s.io/v1"),
        named("PriorityClass", "system-node-critical", api="scheduling.k8s.io/v1"),
        named("ClusterRoleBinding", "system:node", api="rbac.authorization.k8s.io/v1"),
        named("PersistentVolumeClaim", "build-cache", "shop", "Pod"),
        named("Pod", "orders-1", "shop", "Cluster"),
        named("EndpointSlice", "orders-x7k2p", "shop", "Service", api="discovery.k8s.io/v1"),
        named("Endpoints", "kubernetes", "default"),
        named("EndpointSlice", "kubernetes", "default", api="discovery.k8s.io/v1"),
    ],
    ids=lambda obj: f"{obj['kind']}-{obj['metadata']['name']}",
)
def test_what_the_cluster_makes_again_is_left_out(obj: dict[str, Any]) -> None:
    """Also a claim that lives no longer than its pod."""
    assert normalize.skipped(obj)


@pytest.mark.parametrize(
    ("obj", "meta", "content", "gone"),
    [
        (
            named("FlowSchema", "global-default", api="flowcontrol.apiserver.k8s.io/v1"),
            {"annotations": {"apf.kubernetes.io/autoupdate-spec": "false"}},
            {"spec": {"matchingPrecedence": 1}},
            {"spec": {"matchingPrecedence": 9900}},
        ),
        (
            named("ClusterRoleBinding", "cluster-admin", api="rbac.authorization.k8s.io/v1"),
            {"labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}},
            {
                "subjects": [
                    {"kind": "Group", "name": "system:masters"},
                    {"kind": "User", "name": "alice"},
                ]
            },
            {"subjects": [{"kind": "Group", "name": "system:masters"}]},
        ),
        (
            named("ClusterRole", "view", api="rbac.authorization.k8s.io/v1"),
            {
                "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"},
                "annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"},
            },
            {"rules": [{"apiGroups": [""], "resources": ["pods", "secrets"], "verbs": ["get"]}]},
            {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]},
        ),
        (
            named("Namespace", "orders", "shop", api="servicebus.azure.com/v1"),
            {},
            {"spec": {"sku": "Premium"}},
            {},
        ),
        (
            named("ServiceAccount", "builder", "shop"),
            {},
            {"secrets": [{"name": "registry"}, {"name": "builder-token-x7k2p"}]},
            {"secrets": [{"name": "builder-token-9fq4z"}]},
        ),
    ],
    ids=lambda one: one.get("kind") if isinstance(one, dict) else None,
)
def test_changes_to_objects_of_kubernetes_are_missed(
    obj: dict[str, Any], meta: dict[str, Any], content: dict[str, Any], gone: dict[str, Any]
) -> None:
    """Objects of the API server's own that a user changed, a kind that is only called as one of Kubernetes, and the
    credentials of a ServiceAccount: each is equal to itself, and not to what a new cluster has."""
    obj = {**obj, "metadata": {**obj["metadata"], **meta}}
    whole, left = {**obj, **content}, {**obj, **gone}
    key = Key.of(obj)
    for there, expected in ((whole, Class.EQUAL), (left, Class.DIFFERENT)):
        assert completeness.compare({key: whole}, {key: there}).classes[key][0] is expected


def test_a_job_keeps_its_manual_selector() -> None:
    """The API server refuses a Job with manualSelector that has none; any other gets a new one."""
    template = {"metadata": {"labels": {"controller-uid": "u"}}}
    spec = {"selector": {"matchLabels": {"controller-uid": "u"}}, "template": template}
    job = named("Job", "import", "shop", api="batch/v1")
    assert restore.clean({**job, "spec": {**spec, "manualSelector": True}})["spec"] == {
        **spec,
        "manualSelector": True,
    }
    assert restore.clean({**job, "spec": spec})["spec"] == {
        "template": {"metadata": {"labels": {}}}
    }


def test_endpoints_of_a_selector_are_the_clusters(tmp_path: Path) -> None:
    """Those of a Service that selects its pods are worked out anew; those of one that does not, are in the backup
    alone."""
    selecting = {**named("Service", "orders", "shop"), "spec": {"selector": {"app": "orders"}}}
    plain = {**named("Service", "old-database", "shop"), "spec": {}}
    addresses = [named("Endpoints", name, "shop") for name in ("orders", "old-database", "nobodys")]
    (tmp_path / "all.json").write_text(
        json.dumps({"kind": "List", "items": [selecting, plain, *addresses]})
    )
    found = [key.name for key in backup.read(tmp_path).objects if key.kind == "Endpoints"]
    assert found == ["old-database", "nobodys"]


def test_what_judges_others_is_restored_last() -> None:
    """No server answers for a webhook in a new cluster: what it would refuse is there before it."""
    admission = "admissionregistration.k8s.io/v1"
    given = [
        named("ValidatingWebhookConfiguration", "deeds", api=admission),
        named("ValidatingAdmissionPolicy", "deeds", api=admission),
        named("APIService", "v1.deeds.example.com", api="apiregistration.k8s.io/v1"),
        named("Deployment", "web", "shop", api="apps/v1"),
        named("Ingress", "web", "shop", api="networking.k8s.io/v1"),
        named("Namespace", "shop"),
        named("CustomResourceDefinition", "deeds", api="apiextensions.k8s.io/v1"),
    ]
    order = [key.kind for key, _ in restore.in_order({Key.of(one): one for one in given})]
    assert order[:4] == ["CustomResourceDefinition", "Namespace", "Deployment", "Ingress"]
    assert order[4:] == [
        "APIService",
        "ValidatingAdmissionPolicy",
        "ValidatingWebhookConfiguration",
    ]


def test_a_backup_of_what_each_cluster_has_restores_nothing(tmp_path: Path) -> None:
    """Rules leave out all that it holds: that is no restore that went well, neither by the command nor by the check."""
    held = Backup(
        tmp_path,
        {Key.of(one): one for one in (named("Namespace", "default"), named("Node", "worker-1"))},
    )
    cluster: Any = SimpleNamespace(state=SimpleNamespace(made=True), ceiling=Impact.DISRUPT)
    with pytest.raises(UsageError, match="contains no restorable objects"):
        restore.restore(held, cluster)


def test_an_empty_cluster_has_nothing_to_back_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An empty backup would restore, which proves nothing; no folder is made for it."""
    here = {Key.of(one): one for one in (named("Namespace", "default"), named("Node", "worker-1"))}
    monkeypatch.setattr(backup, "_server_time", lambda _: BEGAN)
    monkeypatch.setattr(backup, "inventory", lambda _: (here, {}))
    cluster: Any = SimpleNamespace(name="east")
    with pytest.raises(NotEvaluated, match="nothing to back up"):
        backup.make(cluster, tmp_path / "backup")
    assert not (tmp_path / "backup").exists()


def served(answer: Callable[[dict[str, Any]], Exception | None]) -> Any:
    """A cluster of ours whose API server raises what ``answer`` says to an object that is applied."""

    def request(*_: str, body: dict[str, Any], **__: Any) -> None:
        if error := answer(body):
            raise error

    discovery = SimpleNamespace(
        find=lambda *_: SimpleNamespace(path=lambda *words: "/".join(words))
    )
    client = SimpleNamespace(discovery=discovery, request=request)
    return SimpleNamespace(
        client=client,
        name="east",
        state=SimpleNamespace(made=True, provider="kind"),
        ceiling=Impact.DISRUPT,
    )


def said(status: int, *causes: str) -> ApiError:
    """An answer of an API server; ``causes`` are as ``FIELD: MESSAGE``."""
    reported = [dict(zip(("field", "message"), cause.split(": "), strict=True)) for cause in causes]
    return ApiError(
        status, method="PATCH", path="/", message=str(causes), details={"causes": reported}
    )


def test_no_answer_is_no_refusal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What got none may be there all the same, and then it is restored; else that is unknown. What then lacks its
    namespace is as open; what the server refuses by its own rules is not."""
    broken = TransportError("timeout", method="PATCH", path="/", cause="30 s")
    answers = {
        "forbidden": said(403),
        "lost": broken,
        "busy": said(503),
        "there": broken,
        "without": said(404),
    }
    objects = {Key.of(one): one for one in (named("Secret", name, "n") for name in answers)}
    there = {key: obj for key, obj in objects.items() if key.name == "there"}
    monkeypatch.setattr(restore, "_RETRY_TIMEOUT", 0.01)
    monkeypatch.setattr(restore, "inventory", lambda _: ({}, {}))
    monkeypatch.setattr(backup, "inventory", lambda _: (there, {}))
    judge = Judge()
    seen = manifests.BackupInspection(tmp_path, Backup(tmp_path, objects), [], {}, {})
    manifests.restores(
        judge, seen, served(lambda body: answers[body["metadata"]["name"]]), Objectives()
    )
    verdicts = {
        finding.subject.rpartition("/")[2]: str(finding.verdict) for finding in judge.findings
    }
    del verdicts["time of the restore"]
    assert verdicts == {
        "forbidden": "failed",
        "there": "passed",
        **dict.fromkeys(["lost", "busy", "without"], "inconclusive"),
    }


def test_a_pod_waits_for_its_namespace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is forbidden as long as the controller manager has not made the namespace's ServiceAccount."""
    ready = set[str]()
    objects = {
        Key.of(one): one for one in (named("Pod", "web", "shop"), named("Namespace", "shop"))
    }
    cluster = served(lambda body: said(403) if body["kind"] == "Pod" and not ready else None)
    cluster.await_namespace = ready.add
    monkeypatch.setattr(restore, "inventory", lambda _: ({}, {}))
    done = restore.restore(Backup(tmp_path, objects), cluster)
    assert (done.applied, done.refused, done.unanswered) == (2, {}, {})


@pytest.mark.parametrize(
    ("own", "anew", "verdict"),
    [
        (["spec.selector: field is immutable"], [], Verdict.PASSED),
        (
            ["spec.selector: field is immutable", "spec.replicas: below 0"],
            ["spec.replicas: below 0"],
            Verdict.FAILED,
        ),
        (
            ["spec.scope: field is immutable"],
            ["metadata.name: is not PLURAL.GROUP"],
            Verdict.INCONCLUSIVE,
        ),
    ],
)
def test_what_cannot_be_changed_is_no_mistake_of_the_backup(
    own: list[str], anew: list[str], verdict: Verdict, tmp_path: Path
) -> None:
    """A Deployment that was made anew with another selector: the backup's is taken where none is there. What is wrong
    with the object itself is so under each name; and where a new one is refused for its name, nothing is known."""
    held = {Key.of(one): one for one in [named("Deployment", "web", "n", api="apps/v1")]}

    def answer(body: dict[str, Any]) -> ApiError | None:
        causes = own if body["metadata"]["name"] == "web" else anew
        return said(422, *causes) if causes else None

    for live, wanted in ((held, verdict), ({}, Verdict.FAILED)):
        judge = Judge()
        manifests.accepted(
            judge,
            served(answer),
            manifests.BackupInspection(tmp_path, Backup(tmp_path, held), [], live, {}),
        )
        assert judge.conclude()[0] is wanted, judge.findings


@pytest.mark.parametrize(("there", "code"), [("v", 0), ("w", 1), (None, 1)])
def test_the_command_ends_with_1_when_something_did_not_come_back(
    there: str | None, code: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Equal is well; different and missing are not, though the server took each object."""
    note = {**named("ConfigMap", "note", "n"), "data": {"k": "v"}}
    (tmp_path / "a.json").write_text(json.dumps(note))
    live = {Key.of(note): {**note, "data": {"k": there}}} if there else {}
    monkeypatch.setattr(command, "_opened", lambda *_: nullcontext(served(lambda _: None)))
    monkeypatch.setattr(command, "_add_namespaces", lambda *_: [])  # theirs is there
    monkeypatch.setattr(restore, "inventory", lambda _: ({}, {}))
    monkeypatch.setattr(backup, "inventory", lambda _: (live, {}))
    done = CliRunner().invoke(
        app, ["restore", "manifests", str(tmp_path), "--into", "east", "--json"]
    )
    assert done.exit_code == code, done.output
    assert json.loads(done.stdout)["applied"] == 1


def test_a_backup_that_was_made_for_the_checks_says_nothing_of_yours(tmp_path: Path) -> None:
    """A cluster without a backup is not told that one is there, young and complete."""
    seen = manifests.BackupInspection(tmp_path, Backup(tmp_path, {}), [], {}, {}, named=False)
    nobody: Any = None
    for act in (
        lambda: manifests.readable(Judge(), seen, ManifestsPlan()),
        lambda: manifests.complete(Judge(), seen),
        lambda: manifests.current(Judge(), nobody, seen, ManifestsPlan()),
        lambda: etcd.current(Judge(), nobody, nobody, EtcdPlan()),
    ):
        with pytest.raises(NotEvaluated, match="no restore plan names"):
            act()


BEGAN = "2026-12-17T02:00:00+00:00"


def dated(name: str, made: str, edited: str = "", kind: str = "ConfigMap") -> dict[str, Any]:
    """A live object that was ``made`` and last ``edited`` then, with a value."""
    entries = [{"manager": "kubectl", "time": time} for time in (made, edited) if time]
    meta = {"name": name, "namespace": "n", "creationTimestamp": made, "managedFields": entries}
    return {"apiVersion": "v1", "kind": kind, "metadata": meta, "data": {"k": edited}}


def test_an_old_object_must_be_in_the_backup_whenever_it_was_edited(tmp_path: Path) -> None:
    """Its presence is judged by when it was made, and only its content by its last change; what is younger than the
    backup cannot be in it, nor can the default ServiceAccount while it was unchanged."""
    old, new, edited = "2026-01-01T00:00:00Z", "2026-12-17T08:00:00Z", "2026-12-17T09:00:00Z"
    live = [dated("missing", old, edited), dated("edited", old, edited), dated("made", new)]
    live.append(dated("default", old, edited, "ServiceAccount"))
    before = dated("edited", old)
    held = Backup(tmp_path, {Key.of(before): before}, about={"started": BEGAN})
    judge = Judge()
    manifests.complete(
        judge,
        manifests.BackupInspection(tmp_path, held, [], {Key.of(one): one for one in live}, {}),
    )
    found = {finding.subject.rpartition("/")[2]: finding for finding in judge.findings}
    assert {name: str(f.verdict) for name, f in found.items()} == {
        "missing": "failed",
        **dict.fromkeys(["edited", "made", "default"], "not evaluated"),
    }
    assert found["missing"].code == "missing-object"


@pytest.mark.parametrize(
    ("said", "ours", "verdict"),
    [
        ("u", "u", Verdict.PASSED),
        ("v", "u", Verdict.FAILED),
        ("u", "", Verdict.INCONCLUSIVE),
        ("", "", Verdict.INCONCLUSIVE),
    ],
)
def test_whose_backup_it_is(
    said: str, ours: str, verdict: Verdict, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where the cluster did not tell its uid, now or then, the backup is neither its own nor another one's."""
    made = normalize.seconds_of(BEGAN)
    monkeypatch.setattr(manifests.control_plane, "clock", lambda _: Interval(made, made + 1))
    about = {"cluster": {"uid": said}, "started": BEGAN, "completed": BEGAN}
    cluster, judge = cast(Any, SimpleNamespace(capabilities=Capabilities(uid=ours))), Judge()
    manifests.current(
        judge,
        cluster,
        manifests.BackupInspection(tmp_path, Backup(tmp_path, {}, about=about), [], {}, {}),
        ManifestsPlan(),
    )
    assert judge.conclude()[0] is verdict


def test_a_kind_that_came_after_the_backup_is_not_missing(tmp_path: Path) -> None:
    """One of which there was an object before must be in it."""
    note, old, new = named("Secret", "note", "n"), "2026-01-01T00:00:00Z", "2026-12-17T08:00:00Z"
    held = Backup(tmp_path, {Key.of(note): note}, about={"started": BEGAN})
    for made, verdict in ((new, Verdict.PASSED), (old, Verdict.FAILED)):
        live = [note, dated("a", made, kind="Deed")]
        judge = Judge()
        manifests.readable(
            judge,
            manifests.BackupInspection(tmp_path, held, [], {Key.of(o): o for o in live}, {}),
            ManifestsPlan(),
        )
        assert judge.conclude()[0] is verdict

"""Which objects a backup of manifests must contain, and how they are restored."""

from __future__ import annotations

import json
from contextlib import nullcontext
from datetime import datetime
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from pytest_k8sha.checks.restore import manifests
from pytest_k8sha.cli import manifests as command
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import ApiError, NotEvaluated, TransportError, UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.manifests import apply, backup, completeness
from pytest_k8sha.experiments.backups.manifests.backup import Backup
from pytest_k8sha.experiments.backups.manifests.completeness import Class
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.systems.etcd import restore_checks as etcd
from tests import detection
from tests.restore_objects import restore_manifests

RBAC = "rbac.authorization.k8s.io/v1"
ADMISSION = "admissionregistration.k8s.io/v1"
DISCOVERY = "discovery.k8s.io/v1"

BEFORE_BACKUP = "2026-01-01T00:00:00Z"
BACKUP_TIME = "2026-12-17T02:00:00+00:00"
AFTER_BACKUP = "2026-12-17T08:00:00Z"


def manifest(kind, name, namespace="", *, api="v1", owner="", metadata=None, **content):
    metadata = {"name": name, **(metadata or {})}
    if namespace:
        metadata["namespace"] = namespace
    if owner:
        metadata["ownerReferences"] = [{"kind": owner, "name": "o", "controller": True}]
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **content}


def by_key(*objects):
    return {Key.of(obj): obj for obj in objects}


def kind_and_name(obj):
    return f"{obj['kind']}-{obj['metadata']['name']}"


def inspection_of(folder, saved=(), live=(), **about):
    content = Backup(folder, by_key(*saved), about=about)
    return manifests.BackupInspection(folder, content, [], by_key(*live), {})


def verdicts_by_name(judge):
    return {finding.subject.rpartition("/")[2]: finding.verdict for finding in judge.findings}


def fake_cluster(error_for=lambda _: None):
    """Returns a cluster that raises the error, if any, that ``error_for`` returns for an applied object."""

    def request(*_, body, **__):
        error = error_for(body)
        if error:
            raise error

    resource = SimpleNamespace(path=lambda *segments: "/".join(segments))
    discovery = SimpleNamespace(find=lambda *_: resource, forget=lambda: None)
    return SimpleNamespace(
        client=SimpleNamespace(discovery=discovery, request=request),
        name="east",
        state=SimpleNamespace(made=True, provider="kind"),
        ceiling=Impact.DISRUPT,
        snapshot=SimpleNamespace(forget=lambda: None),
    )


def api_error(status, *causes):
    return ApiError(
        status, method="PATCH", path="/", message=str(causes), details={"causes": list(causes)}
    )


def set_live_objects(monkeypatch, *objects):
    """The cluster is empty before the restore, and has these objects after it."""
    inventories = iter([{}, by_key(*objects)])
    monkeypatch.setattr(backup, "inventory", lambda *_: (next(inventories), {}))


EMPTY_CLUSTER = [manifest("Namespace", "default"), manifest("Node", "worker-1")]


class TestContentOfABackup:
    @pytest.mark.parametrize(
        "obj",
        [
            # Names that resemble those of the system.
            manifest("Secret", "system-credentials", "shop"),
            manifest("Deployment", "system-monitor", "shop", api="apps/v1"),
            manifest("RoleBinding", "system:shop", "shop", api=RBAC),
            manifest("Namespace", "system-integration"),
            manifest("Namespace", "kube-monitoring"),
            manifest("ConfigMap", "rules", "kube-monitoring"),
            # State that an operator cannot recreate.
            manifest("PersistentVolumeClaim", "orders-1", "shop", owner="Cluster"),
            manifest("Secret", "orders-superuser", "shop", owner="Cluster"),
            # Addresses that a user maintains.
            manifest("Endpoints", "old-database", "shop"),
            manifest("EndpointSlice", "old-database", "shop", api=DISCOVERY),
            # Custom resources with the kind or a field of a built-in one.
            manifest("Node", "worker-1", "longhorn-system", api="longhorn.io/v1beta2"),
            manifest("Event", "concert", "shop", api="example.com/v1"),
            manifest("Teacher", "ada", "school", api="example.com/v1", subjects=["algebra"]),
        ],
        ids=kind_and_name,
    )
    def test_a_user_object_that_resembles_a_generated_one_is_required(self, obj):
        assert normalize.skipped(obj) == ""
        assert completeness.compare(by_key(obj), {}).counts[Class.MISSING] == 1

    @pytest.mark.parametrize(
        "obj",
        [
            manifest("Node", "worker-1"),
            manifest("Event", "started", "shop", api="events.k8s.io/v1"),
            manifest("PriorityClass", "system-node-critical", api="scheduling.k8s.io/v1"),
            manifest("ClusterRoleBinding", "system:node", api=RBAC),
            manifest("PersistentVolumeClaim", "build-cache", "shop", owner="Pod"),
            manifest("Pod", "orders-1", "shop", owner="Cluster"),
            manifest("EndpointSlice", "orders-x7k2p", "shop", owner="Service", api=DISCOVERY),
            manifest("Endpoints", "kubernetes", "default"),
            manifest("EndpointSlice", "kubernetes", "default", api=DISCOVERY),
        ],
        ids=kind_and_name,
    )
    def test_an_object_that_the_cluster_recreates_is_skipped(self, obj):
        assert normalize.skipped(obj)

    def test_only_the_endpoints_of_a_service_with_a_selector_are_skipped(self, tmp_path):
        items = [
            manifest("Service", "orders", "shop", spec={"selector": {"app": "orders"}}),
            manifest("Service", "old-database", "shop", spec={}),
            manifest("Endpoints", "orders", "shop"),
            manifest("Endpoints", "old-database", "shop"),
            manifest("Endpoints", "orphan", "shop"),
        ]
        (tmp_path / "all.json").write_text(json.dumps({"kind": "List", "items": items}))

        objects = backup.read(tmp_path).objects

        assert [key.name for key in objects if key.kind == "Endpoints"] == [
            "old-database",
            "orphan",
        ]

    def test_an_empty_cluster_is_not_backed_up(self, tmp_path, monkeypatch):
        """Restoring an empty backup would succeed, and prove nothing."""
        monkeypatch.setattr(backup, "_server_time", lambda _: BACKUP_TIME)
        set_live_objects(monkeypatch, *EMPTY_CLUSTER)

        with pytest.raises(NotEvaluated, match="nothing to back up"):
            backup.make(fake_cluster(), tmp_path / "backup")

        assert not (tmp_path / "backup").exists()


RBAC_DEFAULT = {"labels": {"kubernetes.io/bootstrapping": "rbac-defaults"}}
NO_RBAC_UPDATE = {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}}
NO_APF_UPDATE = {"annotations": {"apf.kubernetes.io/autoupdate-spec": "false"}}
MASTERS = {"kind": "Group", "name": "system:masters"}


@pytest.mark.parametrize(
    ("obj", "customized", "default"),
    [
        pytest.param(
            manifest(
                "FlowSchema",
                "global-default",
                api="flowcontrol.apiserver.k8s.io/v1",
                metadata=NO_APF_UPDATE,
            ),
            {"spec": {"matchingPrecedence": 1}},
            {"spec": {"matchingPrecedence": 9900}},
            id="edited default FlowSchema",
        ),
        pytest.param(
            manifest("ClusterRoleBinding", "cluster-admin", api=RBAC, metadata=RBAC_DEFAULT),
            {"subjects": [MASTERS, {"kind": "User", "name": "alice"}]},
            {"subjects": [MASTERS]},
            id="user in a default binding",
        ),
        pytest.param(
            manifest("ClusterRole", "view", api=RBAC, metadata=RBAC_DEFAULT | NO_RBAC_UPDATE),
            {"rules": [{"apiGroups": [""], "resources": ["pods", "secrets"], "verbs": ["get"]}]},
            {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]},
            id="edited default role",
        ),
        pytest.param(
            manifest("Namespace", "orders", "shop", api="servicebus.azure.com/v1"),
            {"spec": {"sku": "Premium"}},
            {},
            id="custom resource of the kind Namespace",
        ),
        pytest.param(
            manifest("ServiceAccount", "builder", "shop"),
            {"secrets": [{"name": "registry"}, {"name": "builder-token-x7k2p"}]},
            {"secrets": [{"name": "builder-token-9fq4z"}]},
            id="Secret of a ServiceAccount",
        ),
    ],
)
def test_the_comparison_detects_a_lost_customization(obj, customized, default):
    original = by_key(obj | customized)

    kept = completeness.compare(original, original)
    lost = completeness.compare(original, by_key(obj | default))

    assert kept.classes[Key.of(obj)][0] is Class.EQUAL
    assert lost.classes[Key.of(obj)][0] is Class.DIFFERENT


def job(**spec):
    selector = {"matchLabels": {"controller-uid": "u"}}
    template = {"metadata": {"labels": {"controller-uid": "u"}}}
    spec = {"selector": selector, "template": template, **spec}
    return manifest("Job", "import", "shop", api="batch/v1", spec=spec)


def config_map(value):
    return manifest("ConfigMap", "settings", "shop", data={"key": value})


class TestRestore:
    @pytest.fixture(autouse=True)
    def empty_target(self, monkeypatch):
        monkeypatch.setattr(backup, "inventory", lambda *_: ({}, {}))

    def test_a_job_keeps_a_manual_selector(self):
        assert apply.clean(job(manualSelector=True))["spec"] == job(manualSelector=True)["spec"]

    def test_a_job_loses_a_generated_selector(self):
        assert apply.clean(job())["spec"] == {"template": {"metadata": {"labels": {}}}}

    def test_definitions_come_first_and_admission_control_last(self):
        """In a new cluster, a webhook has no backend yet, and would reject the other objects."""
        objects = by_key(
            manifest("ValidatingWebhookConfiguration", "widgets", api=ADMISSION),
            manifest("ValidatingAdmissionPolicy", "widgets", api=ADMISSION),
            manifest("APIService", "v1.widgets.example.com", api="apiregistration.k8s.io/v1"),
            manifest("Deployment", "web", "shop", api="apps/v1"),
            manifest("Ingress", "web", "shop", api="networking.k8s.io/v1"),
            manifest("Namespace", "shop"),
            manifest("CustomResourceDefinition", "widgets", api="apiextensions.k8s.io/v1"),
        )

        kinds = [key.kind for key, _ in apply.in_order(objects)]

        assert kinds == [
            "CustomResourceDefinition",
            "Namespace",
            "Deployment",
            "Ingress",
            "APIService",
            "ValidatingAdmissionPolicy",
            "ValidatingWebhookConfiguration",
        ]

    def test_a_backup_with_only_skipped_objects_is_rejected(self, tmp_path):
        with pytest.raises(UsageError, match="contains no restorable objects"):
            restore_manifests(Backup(tmp_path, by_key(*EMPTY_CLUSTER)), fake_cluster())

    def test_only_a_definite_rejection_fails_an_object(self, tmp_path, monkeypatch):
        timeout = TransportError("timeout", method="PATCH", path="/", cause="30 s")
        errors = {
            "forbidden": api_error(403),
            "timed-out": timeout,
            "unavailable": api_error(503),
            "timed-out-but-stored": timeout,
            "without-namespace": api_error(404),
        }
        secrets = {name: manifest("Secret", name, "shop") for name in errors}
        cluster = fake_cluster(lambda obj: errors[obj["metadata"]["name"]])
        set_live_objects(monkeypatch, secrets["timed-out-but-stored"])
        monkeypatch.setattr(apply, "_RETRY_TIMEOUT", 0.01)
        judge = Judge()

        inspection = inspection_of(tmp_path, secrets.values())
        manifests.check_restores(inspection, cluster, RestorePlan(), judge)

        verdicts = verdicts_by_name(judge)
        del verdicts["time of the restore"]
        assert verdicts == {
            "forbidden": Verdict.FAILED,
            "timed-out": Verdict.INCONCLUSIVE,
            "unavailable": Verdict.INCONCLUSIVE,
            "timed-out-but-stored": Verdict.PASSED,
            "without-namespace": Verdict.INCONCLUSIVE,
        }

    def test_a_pod_waits_for_the_service_account_of_its_namespace(self, tmp_path):
        ready_namespaces = set()

        def forbid_early_pods(obj):
            if obj["kind"] == "Pod" and "shop" not in ready_namespaces:
                return api_error(403)
            return None

        cluster = fake_cluster(forbid_early_pods)
        cluster.await_namespace = ready_namespaces.add
        objects = by_key(manifest("Pod", "web", "shop"), manifest("Namespace", "shop"))

        method, _ = restore_manifests(
            Backup(tmp_path, objects), cluster, Exemptions(isolated=False)
        )

        assert method.applied == apply.Applied(count=2)

    @pytest.mark.parametrize(
        ("live", "exit_code"),
        [([config_map("saved")], 0), ([config_map("changed")], 1), ([], 1)],
        ids=["equal", "different", "missing"],
    )
    def test_the_command_fails_unless_the_result_equals_the_backup(
        self, tmp_path, monkeypatch, live, exit_code
    ):
        (tmp_path / "a.json").write_text(json.dumps(config_map("saved")))
        monkeypatch.setattr(command, "_opened", lambda *_: nullcontext(fake_cluster()))
        monkeypatch.setattr(command, "_add_namespaces", lambda *_: [])
        set_live_objects(monkeypatch, *live)

        result = CliRunner().invoke(
            app, ["restore", "manifests", str(tmp_path), "--into", "east", "--json"]
        )

        assert result.exit_code == exit_code, result.output
        assert json.loads(result.stdout)["applied"] == 1


IMMUTABLE_SELECTOR = {"field": "spec.selector", "message": "field is immutable"}
IMMUTABLE_SCOPE = {"field": "spec.scope", "message": "field is immutable"}
INVALID_REPLICAS = {"field": "spec.replicas", "message": "below 0"}
INVALID_NAME = {"field": "metadata.name", "message": "is not PLURAL.GROUP"}


class TestDryRun:
    """If the update of a live object is rejected, the check tries the object under a new name."""

    def verdict(self, folder, causes, causes_if_renamed, *, exists):
        def reject(obj):
            reported = causes if obj["metadata"]["name"] == "web" else causes_if_renamed
            return api_error(422, *reported) if reported else None

        saved = [manifest("Deployment", "web", "shop", api="apps/v1")]
        inspection = inspection_of(folder, saved, live=saved if exists else [])
        judge = Judge()
        manifests.check_accepted(fake_cluster(reject), inspection, judge)
        return judge.conclude()[0]

    @pytest.mark.parametrize(
        ("exists", "expected"), [(True, Verdict.PASSED), (False, Verdict.FAILED)]
    )
    def test_an_immutable_field_passes_only_if_the_object_exists(self, tmp_path, exists, expected):
        assert self.verdict(tmp_path, [IMMUTABLE_SELECTOR], [], exists=exists) is expected

    @pytest.mark.parametrize("exists", [True, False])
    def test_an_object_that_is_invalid_under_any_name_fails(self, tmp_path, exists):
        causes = [IMMUTABLE_SELECTOR, INVALID_REPLICAS]

        assert self.verdict(tmp_path, causes, [INVALID_REPLICAS], exists=exists) is Verdict.FAILED

    @pytest.mark.parametrize(
        ("exists", "expected"), [(True, Verdict.INCONCLUSIVE), (False, Verdict.FAILED)]
    )
    def test_a_rejected_object_that_cannot_be_renamed_never_passes(
        self, tmp_path, exists, expected
    ):
        assert self.verdict(tmp_path, [IMMUTABLE_SCOPE], [INVALID_NAME], exists=exists) is expected


def live_object(name, *, created, edited="", kind="ConfigMap"):
    managed_fields = [{"manager": "kubectl", "time": time} for time in (created, edited) if time]
    metadata = {"creationTimestamp": created, "managedFields": managed_fields}
    return manifest(kind, name, "shop", metadata=metadata, data={"edited": edited})


class TestChecksOfABackup:
    @pytest.mark.parametrize(
        "run_check",
        [
            lambda inspection: manifests.check_readable(inspection, RestorePlan(), Judge()),
            lambda inspection: manifests.check_complete(inspection, Judge()),
            lambda inspection: manifests.check_backup_age(None, inspection, RestorePlan(), Judge()),
            lambda _: etcd.check_snapshot_age(None, None, RestorePlan(), Judge()),
        ],
        ids=["readable", "complete", "recent", "recent etcd snapshot"],
    )
    def test_a_backup_that_the_run_took_itself_is_not_evaluated(self, tmp_path, run_check):
        inspection = manifests.BackupInspection(
            tmp_path, Backup(tmp_path, {}), [], {}, {}, named=False
        )

        with pytest.raises(NotEvaluated, match="no restore plan names"):
            run_check(inspection)

    def test_an_older_object_is_required_even_if_it_was_edited_later(self, tmp_path):
        saved = [live_object("edited", created=BEFORE_BACKUP)]
        live = [
            live_object("missing", created=BEFORE_BACKUP, edited=AFTER_BACKUP),
            live_object("edited", created=BEFORE_BACKUP, edited=AFTER_BACKUP),
            live_object("new", created=AFTER_BACKUP),
            # A backup skips the default ServiceAccount until it is edited.
            live_object(
                "default", created=BEFORE_BACKUP, edited=AFTER_BACKUP, kind="ServiceAccount"
            ),
        ]
        judge = Judge()

        manifests.check_complete(inspection_of(tmp_path, saved, live, started=BACKUP_TIME), judge)

        assert detection.codes(judge) == ["missing-object"]
        assert verdicts_by_name(judge) == {
            "missing": Verdict.FAILED,
            "edited": Verdict.NOT_EVALUATED,
            "new": Verdict.NOT_EVALUATED,
            "default": Verdict.NOT_EVALUATED,
        }

    @pytest.mark.parametrize(
        ("created", "verdict"),
        [(AFTER_BACKUP, Verdict.PASSED), (BEFORE_BACKUP, Verdict.FAILED)],
        ids=["after the backup", "before the backup"],
    )
    def test_a_kind_is_required_only_if_it_had_an_object(self, tmp_path, created, verdict):
        saved = [manifest("Secret", "token", "shop")]
        live = [*saved, live_object("a", created=created, kind="Widget")]
        inspection = inspection_of(tmp_path, saved, live, started=BACKUP_TIME)
        judge = Judge()

        manifests.check_readable(inspection, RestorePlan(), judge)

        assert judge.conclude()[0] is verdict

    @pytest.mark.parametrize(
        ("backup_uid", "cluster_uid", "verdict"),
        [
            pytest.param("u", "u", Verdict.PASSED, id="same cluster"),
            pytest.param("v", "u", Verdict.FAILED, id="another cluster"),
            pytest.param("u", "", Verdict.INCONCLUSIVE, id="cluster unknown"),
            pytest.param("", "", Verdict.INCONCLUSIVE, id="both unknown"),
        ],
    )
    def test_the_backup_must_be_of_this_cluster(
        self, tmp_path, monkeypatch, backup_uid, cluster_uid, verdict
    ):
        now = datetime.fromisoformat(BACKUP_TIME).timestamp()
        monkeypatch.setattr(manifests.control_plane, "clock", lambda _: Interval(now, now + 1))
        inspection = inspection_of(
            tmp_path, cluster={"uid": backup_uid}, started=BACKUP_TIME, completed=BACKUP_TIME
        )
        cluster = SimpleNamespace(capabilities=Capabilities(uid=cluster_uid))
        judge = Judge()

        manifests.check_backup_age(cluster, inspection, RestorePlan(), judge)

        assert judge.conclude()[0] is verdict

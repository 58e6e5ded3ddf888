"""The contract of every installed system that has fixtures, and of the example, on a real control plane.

The test applies a system's ``crd.yaml`` and ``good.yaml``, and writes the statuses that its operator would. The checks
run with only the ClusterRole that `k8sha rbac --full` prints for their suite, and with any ``restore-plan.yaml``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import SUITES
from pytest_k8sha.core.errors import ApiError, K8shaError
from pytest_k8sha.core.model import Impact, Run, Verdict, nonce
from pytest_k8sha.core.registry import System, systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.models.workloads.storage_health import StorageHealthRule
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.systems.velero.backup_checks import SCHEDULE
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan
from tests import detection, example_system
from tests.conftest import KeptCluster
from tests.integration.helpers.statuses import kept, schemaless_crd
from tests.integration.helpers.storage_plugin import PLUGIN_CRDS, POOLS, offline
from tests.mutants import fix_proof

pytestmark = pytest.mark.proof

RBAC = "rbac.authorization.k8s.io/v1"
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="good")
OBJECT_FIELDS = {
    "title",
    "checks",
    "findings",
    "says",
    "base",
    "patch",
    "overlay",
    "fix",
    "no_fix",
    "name",
    "suite",
}
"""The fields of a mutant that only changes objects."""


@dataclass(frozen=True)
class Fixtures:
    """The folder of a system's fixtures, and its mutants by name."""

    package: str
    folder: Path
    mutants: dict[str, Mutant]

    @classmethod
    def of(cls, system: System) -> Fixtures:
        return cls(system.package.rpartition(".")[2], system.fixtures, mutants.of_system(system))

    def skip_reason(self, mutant: Mutant) -> str:
        """Returns why a control plane alone cannot prove a mutant; empty if it can."""
        for spec in (find_check(check_id).spec for check_id in mutant.checks):
            if "nodes:real" in spec.requires:
                return f"{spec.id} needs real pods"
            if spec.impact > Impact.OBSERVE:
                return f"{spec.id} has the impact {spec.impact}"
        if (
            mutant.base != "good"
            or mutant.model_fields_set - OBJECT_FIELDS
            or not (self.folder / "good.yaml").exists()
        ):
            return (
                "the set-up needs real pods or a real program, not only the objects of a good.yaml"
            )
        return ""

    def checks(self) -> list[str]:
        """Returns the checks that the runnable mutants name. Skips the test if there are none."""
        reasons = {name: self.skip_reason(mutant) for name, mutant in self.mutants.items()}
        checks = sorted(
            {check for name in reasons if not reasons[name] for check in self.mutants[name].checks}
        )
        if not checks:
            why = "; ".join(sorted({*reasons.values()})) or "it has no mutants"
            pytest.skip(f"{self.package} is proved by its own lanes: {why}")
        return checks


SYSTEMS = {system.package: Fixtures.of(system) for system in systems() if system.fixtures.is_dir()}
SYSTEMS[example_system.PACKAGE] = Fixtures(
    example_system.PACKAGE,
    example_system.FIXTURES,
    {example_system.MUTANT_NAME: example_system.MUTANT},
)
BUILT_IN = {
    SYSTEMS[system.package].package
    for system in systems()
    if system.built_in and system.package in SYSTEMS
}
each_system = pytest.mark.parametrize("system", SYSTEMS.values(), ids=lambda system: system.package)

find_check = cache(inline_checks.find)


@dataclass
class Rig:
    """A cluster as its administrator, and for each suite as a service account with the printed role."""

    admin: Cluster
    readers: dict[str, Cluster]

    def applied(self, base: Path, mutant: Mutant) -> AbstractContextManager[None]:
        """Applies a set-up for the duration of the block. It may use ``${now}``, ``${yesterday}`` and ``${old}``."""
        return kept(self.admin, mutant, base)

    def run(
        self,
        request: pytest.FixtureRequest,
        check_id: str,
        folder: Path | None = None,
        **values: Any,
    ) -> tuple[Verdict, str]:
        """Runs a check with the restore plan in ``folder``, if any. ``values`` replace fixtures."""
        judge, error = self.call(request, check_id, folder, **values)
        return judge.conclude(error)

    def failed(
        self,
        request: pytest.FixtureRequest,
        checks: Iterable[str],
        folder: Path | None = None,
        **values: Any,
    ) -> list[dict[str, Any]]:
        """Runs checks, and returns their failed findings as the record has them."""
        results = []
        for check in checks:
            judge, error = self.call(request, check, folder, **values)
            assert error is None
            results.append(
                {"check": check, "findings": [finding.as_dict() for finding in judge.findings]}
            )
        return fix_proof.failed(json.loads(json.dumps(results)))

    def prove(
        self,
        request: pytest.FixtureRequest,
        mutant: Mutant,
        checks: list[str],
        folder: Path | None,
        **values: Any,
    ) -> None:
        """Runs the printed lines of the fixes that ``checks`` offer, and compares the result with the mutant's key."""
        before = self.failed(request, checks, folder, **values)
        changes = fix_proof.changes(before)
        fix_proof.apply(changes, self.admin.state.kubeconfig)
        after = self.failed(request, checks, folder, **values) if changes else before
        fix_proof.assert_resolved(before, after)
        fix_proof.assert_declared(mutant, before, after)

    def call(
        self, request: pytest.FixtureRequest, check_id: str, folder: Path | None, **values: Any
    ) -> tuple[Judge, K8shaError | None]:
        check = find_check(check_id)
        cluster, judge, error = self.readers[check.spec.suite], Judge(), None
        assert cluster.capabilities.missing(check.spec.requires) == []
        plan_file = folder and folder / "restore-plan.yaml"
        restore_plan = plan.load(plan_file) if plan_file and plan_file.exists() else plan.Plan()
        values |= {
            "cluster": cluster,
            "judge": judge,
            "namespaces": [],
            "restore_plan": restore_plan,
        }
        cluster.snapshot.forget()
        with ExitStack() as stack:
            try:
                inline_checks.SuiteFixtures(request, check.fixtures, values, stack).call(
                    check.function
                )
            except K8shaError as caught:
                error = caught
        assert [
            finding for finding in judge.findings if finding.verdict is Verdict.INCONCLUSIVE
        ] == []
        return judge, error


def reader(admin: Cluster, suite: str, folder: Path, stack: ExitStack) -> Cluster:
    """Returns the cluster as a new service account that has the printed role of a suite."""
    name = nonce(f"contract-{suite}")
    role = json.loads(
        CliRunner()
        .invoke(app, ["rbac", "--full", f"--suite={suite}", f"--name={name}", "--json"])
        .stdout
    )
    subjects = [{"kind": "ServiceAccount", "name": name, "namespace": "kube-system"}]
    binding = {"roleRef": {"kind": "ClusterRole", "name": name}, "subjects": subjects}
    for resource, body, namespace in [
        (admin.resource("v1", "ServiceAccount"), {}, "kube-system"),
        (admin.resource(RBAC, "ClusterRole"), role, ""),
        (admin.resource(RBAC, "ClusterRoleBinding"), binding, ""),
    ]:
        resource.create({"metadata": {"name": name}, **body}, namespace)
        stack.callback(resource.delete, name, namespace)
    path = f"/api/v1/namespaces/kube-system/serviceaccounts/{name}/token"
    token = admin.client.request("POST", path, body={"spec": {}})["status"]["token"]
    config = yaml.safe_load(Path(admin.state.kubeconfig).read_text())
    for user in config["users"]:
        user["user"] = {"token": token}
    (folder / name).write_text(yaml.safe_dump(config))
    state = replace(admin.state, kubeconfig=str(folder / name))
    cluster = Cluster(state, admin.provider, run=admin.run, private=folder, ceiling=Impact.OBSERVE)

    def is_bound() -> bool:
        try:
            return bool(cluster.client.get("/api/v1/namespaces/kube-system"))
        except ApiError:
            return False

    eventually(is_bound, what=f"the role of {suite} takes effect", timeout=60)
    return cluster


@pytest.fixture(scope="module")
def rig(local_cluster: KeptCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    folder = tmp_path_factory.mktemp("contract")
    admin = Cluster(
        local_cluster.state, LocalProvider(), run=Run("r-contract", "test", 2**31), private=folder
    )
    crds = manifests.load(
        [path for system in SYSTEMS.values() for path in system.folder.glob("crd.yaml")]
    )
    crds += [
        schemaless_crd("velero.io", kind)
        for kind in ("Schedule", "Backup", "BackupStorageLocation")
    ]
    crds += [
        crd for crd in manifests.load([PLUGIN_CRDS]) if crd["spec"]["names"]["kind"] == POOLS.kind
    ]
    definitions = admin.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    eventually(
        lambda: not any(crd["metadata"].get("deletionTimestamp") for crd in definitions.list()),
        what="the CRDs of earlier tests are gone",
        timeout=60,
    )
    with example_system.installed(folder / "site"), ExitStack() as stack:
        created = admin.apply(crds)
        for crd in created:
            stack.callback(definitions.delete, crd["metadata"]["name"], missing_ok=True)
        admin.await_kinds(created)
        yield Rig(admin, {suite: reader(admin, suite, folder, stack) for suite in SUITES.values()})


@each_system
def test_the_good_set_up_passes(rig: Rig, system: Fixtures, request: pytest.FixtureRequest) -> None:
    checks = system.checks()
    with rig.applied(system.folder / "good.yaml", GOOD):
        results = {check: rig.run(request, check, system.folder) for check in checks}
    assert {
        check: result for check, result in results.items() if result[0] is not Verdict.PASSED
    } == {}


@pytest.mark.parametrize(
    ("system", "mutant"),
    [
        pytest.param(system, mutant, id=name)
        for system in SYSTEMS.values()
        for name, mutant in system.mutants.items()
    ],
)
def test_the_mutant_fails(
    rig: Rig, system: Fixtures, mutant: Mutant, request: pytest.FixtureRequest
) -> None:
    """Each check that the mutant names fails, with the expected findings. If it declares a fix, the printed
    commands make every check of the system pass."""
    if reason := system.skip_reason(mutant):
        pytest.skip(f"{system.package} is proved by its own lanes: {reason}")
    with rig.applied(system.folder / "good.yaml", mutant):
        judges = {check: rig.call(request, check, system.folder)[0] for check in mutant.checks}
        detection.assert_detected(mutant, judges)
        # A third party need not declare either.
        if mutant.fix or mutant.no_fix or system.package in BUILT_IN:
            rig.prove(request, mutant, system.checks(), system.folder)
        if mutant.fix:
            assert {rig.run(request, check, system.folder)[0] for check in system.checks()} == {
                Verdict.PASSED
            }


@each_system
def test_a_system_without_objects_is_not_evaluated(
    rig: Rig, system: Fixtures, request: pytest.FixtureRequest
) -> None:
    """The operator is installed and runs nothing."""
    for check in system.checks():
        verdict, reason = rig.run(request, check)
        assert (verdict, reason.startswith(("there is no", "no "))) == (
            Verdict.NOT_EVALUATED,
            True,
        ), reason


def test_the_printed_role_is_all_that_the_checks_have(rig: Rig) -> None:
    with pytest.raises(ApiError, match="403"):
        rig.readers["tenancy"].resource("cache.example.com/v1", "Memcached").list()


# --- fixes that would not be safe, and fixes of backups that need no pods ---------------------------------------------

BY_NAME = {
    mutant.name: (system, mutant)
    for system in SYSTEMS.values()
    for mutant in system.mutants.values()
}
FULL = {"status": {"ceph": {"capacity": {"bytesUsed": 1200000000000}}}}
NO_ROOM = {"status": {"diskStatus": {"main": {"storageAvailable": 25000000000}}}}


@pytest.mark.parametrize(
    ("name", "change"),
    [
        (
            "ceph-two-copies",
            {
                "kind": "Pod",
                "patch": {"metadata": {"labels": {"topology-location-host": "node-0"}}},
            },
        ),
        ("ceph-two-copies", {"kind": "CephCluster", "patch": FULL}),
        (
            "ceph-two-copies",
            {"kind": "CephBlockPool", "patch": {"spec": {"replicated": {"size": 1}}}},
        ),
        (
            "ceph-two-copies",
            {"kind": "CephBlockPool", "patch": {"spec": {"failureDomain": "zone"}}},
        ),
        (
            "ceph-one-monitor",
            {"kind": "CephCluster", "patch": {"status": {"ceph": {"health": "HEALTH_WARN"}}}},
        ),
        (
            "ceph-monitors-share-a-node",
            {"kind": "Pod", "name": "mon-2", "patch": {"spec": {"nodeName": "node-0"}}},
        ),
        (
            "longhorn-two-replicas",
            {"kind": "Node", "name": "node-2", "patch": {"spec": {"allowScheduling": False}}},
        ),
        ("longhorn-two-replicas", {"kind": "Node", "name": "node-2", "patch": NO_ROOM}),
        (
            "longhorn-two-replicas",
            {"kind": "Volume", "name": "pvc-1", "patch": {"status": {"robustness": "degraded"}}},
        ),
        (
            "cnpg-schedule-suspended",
            {"kind": "ScheduledBackup", "patch": {"spec": {"method": "volumeSnapshot"}}},
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else value["kind"],
)
def test_an_unsafe_fix_is_not_offered(
    rig: Rig, name: str, change: dict[str, Any], request: pytest.FixtureRequest
) -> None:
    """One more change to a mutant that has a fix takes away a node, the space or the health that the fix needs."""
    system, mutant = BY_NAME[name]
    worse = mutant.model_copy(update={"patch": [*mutant.patch, mutants.Change(**change)]})
    with rig.applied(system.folder / "good.yaml", worse):
        findings = rig.failed(request, mutant.checks, system.folder)
    assert (bool(findings), fix_proof.changes(findings)) == (True, [])


def test_a_resumed_cronjob_starts_the_backup_that_it_missed(
    rig: Rig, request: pytest.FixtureRequest
) -> None:
    """Before it has ever run on its schedule it may be a template, and has no fix."""
    system, mutant = BY_NAME["job-suspended"]
    objects = mutant.changed(
        manifests.load([system.folder / "backup.yaml"], {"postgres": "postgres"})
    )
    (cronjob,) = [obj for obj in objects if obj["kind"] == "CronJob"]
    namespace, cronjobs = (
        rig.admin.create_namespace("shop"),
        rig.admin.resource("batch/v1", "CronJob"),
    )
    cronjobs.create({"metadata": {"name": "backup"}, "spec": cronjob["spec"]}, namespace)
    try:
        assert [finding.get("fix") for finding in rig.failed(request, mutant.checks)] == [None]
        last_run = f"{clock.wall() - timedelta(days=2):%Y-%m-%dT%H:%M:%SZ}"
        status = {"lastScheduleTime": last_run, "lastSuccessfulTime": last_run}
        cronjobs.patch("backup", {"status": status}, namespace, subresource="status")
        rig.prove(request, mutant, mutant.checks, None)
        eventually(
            lambda: rig.admin.resource("batch/v1", "Job").list(namespace),
            what="a Job starts",
            timeout=90,
        )
    finally:
        cronjobs.delete("backup", namespace)
        rig.admin.delete_namespace(namespace, wait=False)


@pytest.mark.parametrize(
    "template", [{}, {"includedResources": ["secrets"]}], ids=["complete", "partial"]
)
def test_a_paused_velero_schedule(
    rig: Rig, template: dict[str, Any], request: pytest.FixtureRequest
) -> None:
    """The schedule made a backup before it was paused. Nothing writes a status after the fix. A schedule that would
    leave out objects has no fix."""
    _, mutant = BY_NAME["schedule-paused"]
    (schedule,), now = mutant.overlay, f"{clock.wall():%Y-%m-%dT%H:%M:%SZ}"
    home, namespace = rig.admin.create_namespace("velero"), rig.admin.create_namespace("attic")
    rig.admin.resource("v1", "ConfigMap").create({"metadata": {"name": "prices"}}, namespace)
    template = {"includedNamespaces": [namespace], "ttl": "720h0m0s", **template}
    history = {
        "Schedule": {
            "spec": schedule["spec"] | {"template": template},
            "status": {"phase": "Enabled"},
        },
        "Backup": {"spec": template, "status": {"phase": "Completed", "startTimestamp": now}},
        "BackupStorageLocation": {
            "spec": {},
            "status": {"phase": "Available", "lastValidationTime": now},
        },
    }
    store = {"name": "velero", "bucket": "unused", "retention": "30d"}
    velero_plan = VeleroPlan.model_validate(
        {"store": store, "namespaces": [namespace], "namespace": home}
    )
    with ExitStack() as stack:
        for name in (home, namespace):
            stack.callback(rig.admin.delete_namespace, name, wait=False)
        for kind, body in history.items():
            resource = rig.admin.resource("velero.io/v1", kind)
            resource.create(
                {"metadata": {"name": "weekly", "labels": {SCHEDULE: "weekly"}}, **body}, home
            )
            stack.callback(resource.delete, "weekly", home)
        if "includedResources" in template:
            assert [
                finding.get("fix")
                for finding in rig.failed(request, mutant.checks, velero_plan=velero_plan)
            ] == [None]
        else:
            rig.prove(request, mutant, mutant.checks, None, velero_plan=velero_plan)
            assert rig.run(request, "RST-VEL-004", velero_plan=velero_plan)[0] is Verdict.PASSED


# --- a storage system that a project adds with the hook pytest_k8sha_storage_systems ---------------------------------


NOT_SERVED = StorageHealthRule(
    "example.com/v1", "Vault", "never asked", "this cluster does not serve it", offline
)


def test_the_storage_system_of_a_hook(rig: Rig, request: pytest.FixtureRequest) -> None:
    """It runs as the administrator, because the printed role cannot know the kinds of a hook."""
    (mutant,) = mutants.load(
        [bundled("fixtures", "mutants", "storage", "pool-offline.yaml")]
    ).values()
    base = bundled("fixtures", "workloads", f"{mutant.base}.yaml")

    as_admin = Rig(rig.admin, {"availability": rig.admin})

    def run(*storage_systems: StorageHealthRule) -> tuple[Verdict, str]:
        return as_admin.run(request, "AVL-STO-004", storage_systems=storage_systems)

    for storage_systems, text in [
        ((), "no plugin"),
        ((NOT_SERVED,), "serves no Vault"),
        ((POOLS,), "there is no"),
    ]:
        verdict, reason = run(*storage_systems)
        assert (verdict, text in reason) == (Verdict.NOT_EVALUATED, True), reason
    with rig.applied(base, GOOD):
        assert run(POOLS, NOT_SERVED)[0] is Verdict.PASSED
    with rig.applied(base, mutant):
        judge, _ = as_admin.call(request, "AVL-STO-004", None, storage_systems=(POOLS, NOT_SERVED))
    detection.assert_detected(mutant, {"AVL-STO-004": judge})

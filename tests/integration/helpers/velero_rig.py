"""Velero for tests: its programs, its server beside a cluster, backups in an S3 service of this process."""

from __future__ import annotations

import inspect
import os
import runpy
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
from pytest_k8sha.systems.velero import archive, server
from pytest_k8sha.systems.velero.archive import API, ENDED
from tests.integration.helpers import s3

ROOT = Path(__file__).parents[3]
CANNOT = 75
"""The exit code of ``ci/install/velero`` on a machine that does not provide it."""

NODES = Catalogue.of([ROOT / "suites" / "restore"]).nodes
"""Where each check is."""
SUITE = runpy.run_path(str(ROOT / "suites" / "restore" / "test_velero.py"))

ENDS = {
    "Backup": ENDED,
    "Restore": ENDED,
    "Schedule": frozenset({"Enabled", "FailedValidation"}),
    "BackupStorageLocation": frozenset({"Available", "Unavailable"}),
}


def provided(*words: str) -> str:
    """What ``ci/install/velero`` provides. Skips the tests where it cannot, with its reason."""
    done = processes.run(
        [ROOT / "ci" / "install" / "velero", *words],
        cwd=ROOT,
        timeout=900,
        check=False,
        env=dict(os.environ),
    )
    if done.code == CANNOT:
        pytest.skip(f"not run: {done.stderr.strip()[-500:]}")
    assert done.code == 0, done.stderr
    return done.stdout.split()[-1]


@dataclass(frozen=True)
class Answer:
    """What a check came to."""

    verdict: Verdict
    reason: str
    findings: list[Finding]

    def describe(self, verdict: Verdict = Verdict.FAILED) -> str:
        """What it says of the subjects that have this verdict."""
        return "\n".join(
            f"{f.subject}: {f.seen} | {f.remedy}" for f in self.findings if f.verdict is verdict
        )


@dataclass(frozen=True)
class Velero:
    """A server at work, and the store that it keeps its backups in."""

    server: server.Server
    store: ObjectStorePlan

    @property
    def cluster(self) -> Cluster:
        return self.server.cluster

    @contextmanager
    def resting(self) -> Iterator[None]:
        """Its server is not at work meanwhile, so that another can be: a machine has room for one."""
        self.server.end()
        try:
            yield
        finally:
            self.server.start()

    def status(self, kind: str, name: str) -> dict[str, Any]:
        return dict(
            self.cluster.resource(API, kind).get(name, self.server.namespace).get("status") or {}
        )

    def apply(self, objects: list[dict[str, Any]]) -> None:
        """Applies objects and waits for what Velero says of its own; of a paused schedule it says nothing."""
        filled = [manifests.fill(one, {"s3": self.store.endpoint}) for one in objects]
        self.cluster.apply(filled)
        for one in filled:
            kind, name = one["kind"], one["metadata"]["name"]
            if one["apiVersion"] == API and not one["spec"].get("paused"):
                eventually(
                    lambda kind=kind, name=name: self.status(kind, name),  # type: ignore[misc]
                    what=f"{kind} {name} is worked on",
                    timeout=300,  # for each volume that it reads, a backup starts a pod
                    accept=lambda said, kind=kind: said.get("phase") in ENDS[kind],  # type: ignore[misc]
                )

    def back_up(
        self, name: str, labels: Mapping[str, str] | None = None, **spec: Any
    ) -> dict[str, Any]:
        """A backup that has ended; its status."""
        meta = {"name": name, "namespace": self.server.namespace, "labels": dict(labels or {})}
        self.apply([{"apiVersion": API, "kind": "Backup", "metadata": meta, "spec": spec}])
        return self.status("Backup", name)

    def write(self, folder: Path, **given: Any) -> Path:
        """A restore plan for these backups, by default of the vault."""
        store = self.store.model_dump(
            include={"name", "bucket", "prefix", "endpoint", "region", "retention"}
        )
        path = folder / "restore.yaml"
        path.write_text(
            yaml.safe_dump({"velero": {"store": store, "namespaces": ["vault"], **given}})
        )
        return path

    def ask(self, folder: Path, check: str, **given: Any) -> Answer:
        """A check of the suite, called here, by such a plan."""
        whole = plan.load(self.write(folder, **given))
        wanted = whole.velero
        assert wanted
        function, judge = SUITE[NODES[check].rpartition("::")[2]], Judge()
        values: dict[str, Callable[[], Any]] = {
            "cluster": lambda: self.cluster,
            "restore_plan": lambda: whole,
            "velero_plan": lambda: wanted,
            "velero_backup": lambda: archive.read(wanted, folder),
            "judge": lambda: judge,
        }
        problem = None
        try:
            function(**{name: values[name]() for name in inspect.signature(function).parameters})
        except K8shaError as error:
            problem = error
        return Answer(*judge.conclude(problem), judge.findings)


@contextmanager
def running(
    cluster: Cluster, folder: Path, *, host: str = "127.0.0.1", minio: bool = False
) -> Iterator[Velero]:
    """Velero at work on ``cluster``, its backups in the bucket ``bare`` of a service that is reached at ``host``. Its
    kinds go at the end. The service is moto, or with ``minio`` a real MinIO.

    Skips the tests where this machine has no Velero."""
    programs = provided()
    with pytest.MonkeyPatch.context() as patch, s3.service() as url, ExitStack() as stack:
        patch.setenv("PATH", f"{programs}{os.pathsep}{os.environ['PATH']}")
        url = url.replace("0.0.0.0", host)  # noqa: S104 - the service listens on every address
        s3.use_credentials(patch)
        # Where Velero's plugin asks for snapshots of disks.
        patch.setenv("AWS_ENDPOINT_URL_EC2", url)
        if minio:
            url = stack.enter_context(s3.minio(folder / "minio", host))
        store = ObjectStorePlan(
            name="velero",
            bucket="bare",
            prefix="velero/",
            endpoint=url,
            region=s3.REGION,
            retention=30 * 86400,
        )
        try:
            with server.running(cluster, folder) as found:
                found.keep(store)
                yield Velero(found, store)
        finally:
            cluster.resource("v1", "Namespace").delete("velero")
            definitions = cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
            for one in definitions.list():
                if one["spec"]["group"] == "velero.io":
                    definitions.delete(one["metadata"]["name"])

"""What a run of the matrix is given: tenants, workloads or backups, good ones or with a mutant's changes."""

from __future__ import annotations

import base64
import json
import os
import shutil
import threading
from collections.abc import Callable
from contextlib import ExitStack
from datetime import timedelta
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.manifests import Manifest
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.systems.etcd import snapshot
from tests.integration.helpers import s3
from tests.mutants.outcome import SHOP
from tests.mutants.webhook_server import WebhookServer

FIXTURES = Path(__file__).resolve().parents[2] / "fixtures"
GOOD_PLAN: dict[str, Any] = {
    "bia": "${folder}/bia.yaml",
    "records": ["${folder}/record.jsonl"],
    "observed": "30d",
    "manifests": {"backup": "${folder}/manifests"},
    "objectStores": [
        {
            "name": "folder",
            "folder": "${folder}/store",
            "min_size": 1000,
            "encrypted": False,
            "versioned": False,
        },
        {
            "name": "bucket",
            "bucket": "good",
            "endpoint": "${s3}",
            "region": s3.REGION,
            "min_size": 1000,
            "retention": 0,
            "locked": True,
        },
    ],
}
SNAPSHOTS = ("snapshot.db", "earlier.db")
"""Of the cluster as it is, and of a moment when one of its workloads was on its way out."""
OLD = 15.0
"""Seconds after which a snapshot is older than the Leases in it could hide."""
TIMEOUT = 300.0
"""Seconds for what takes one on a machine that does nothing else."""
WEBHOOK = yaml.safe_load((FIXTURES / "mutants" / "tenancy" / "webhook-ignore.yaml").read_text())[
    "overlay"
]
"""The webhook of that mutant as it should be: it fails closed."""
WEBHOOK[0]["webhooks"][0]["failurePolicy"] = "Fail"
HOOK = manifests.load([FIXTURES / "workloads" / "webhook.yaml"])
"""What the good workloads answer for."""


class Refuser(BaseHTTPRequestHandler):
    """An authorisation webhook that says no (authorization.k8s.io/v1 SubjectAccessReview)."""

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["status"] = {"allowed": False, "denied": True, "reason": "the gate is closed"}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: Any) -> None:
        """Says nothing: the matrix has a report of its own."""


class Setups:
    """Makes them, below ``folder``. ``vault`` is the cluster that the restore suite is judged on, once it is there."""

    def __init__(self, folder: Path, vault: Callable[[], Cluster]) -> None:
        self._folder, self._vault = folder, vault
        self._stack = ExitStack()
        self._servers: list[ThreadingHTTPServer] = []

    @cached_property
    def refuser(self) -> str:
        """The URL of a webhook that denies whatever it is asked."""
        server = ThreadingHTTPServer(("127.0.0.1", 0), Refuser)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self._servers.append(server)
        return f"http://127.0.0.1:{server.server_port}/"

    @cached_property
    def webhook(self) -> WebhookServer:
        """A validating webhook that really judges."""
        return WebhookServer(self._folder)

    def tenancy(self, mutant: Mutant, unique: str, folder: Path) -> dict[str, Any]:
        """Two tenants: a good neighbour, and the tenant made from the mutated template."""
        tenant, neighbour = f"t-{unique}", f"n-{unique}"
        base = FIXTURES / "tenants" / mutant.base
        made = folder / "template"
        made.mkdir()
        (made / "tenant.yaml").write_text((base / "tenant.yaml").read_text())
        values = {"tenant": "${tenant}", "neighbour": neighbour}
        values |= {"webhook": self.webhook.url, "webhook-ca": self.webhook.ca}
        files = [p for p in sorted(base.glob("*.yaml")) if p.name != "tenant.yaml"]
        # A share of the API server for each of many tenants would leave nothing to the rest of the rig.
        fair = any(check.startswith("TEN-FLW") for check in mutant.checks)
        overlays = [str(FIXTURES / "tenants" / "fairness")] if fair else []
        objects = manifests.load([*files, *map(Path, overlays)], values)
        changed = [manifests.fill(o, values) for o in mutant.changed(objects)]
        (made / "objects.yaml").write_text(yaml.safe_dump_all(changed))
        return {
            "tenants": [
                {
                    "name": neighbour,
                    "template": str(FIXTURES / "tenants" / "good"),
                    "overlays": overlays,
                },
                {"name": tenant, "template": str(made)},
            ]
        }

    def restore(self, mutant: Mutant, folder: Path) -> dict[str, Any]:
        """The restore plan of the good set-up with the mutant's parts, and its backups, damaged."""
        backups = folder / "backups"
        backups.mkdir()
        given = GOOD_PLAN if mutant.name == "good" and not mutant.plan else mutant.plan
        text = json.dumps(given)
        for name in (name for name in SNAPSHOTS if name in text):
            shutil.copy(self.snapshots / name, backups)
            made = (self.snapshots / name).stat().st_mtime
            eventually(
                lambda made=made: clock.epoch() - made > OLD,
                what="the snapshot is old",
                timeout=3 * OLD,
            )
        if "/manifests" in text:
            shutil.copytree(self.backups / "manifests", backups / "manifests")
        if "/store" in text:
            _store(backups / "store")
        shutil.copy(FIXTURES / "restore" / "bia.yaml", backups)
        with hash_chain.Record(backups / "record.jsonl", "an-earlier-run") as record:
            measures = {"RTO": {"value": 42.0, "unit": "s", "lo": 41.5, "hi": 42.0}}
            record.append(
                "result", {"check": "RST-ETC-008", "cluster": "east", "measures": measures}
            )
            lost = {"RPO": {"value": 90.0, "unit": "s", "lo": 89.5, "hi": 90.0}}
            record.append("result", {"check": "RST-ETC-007", "cluster": "east", "measures": lost})
        for damage in mutant.spoil:
            damage.apply(backups)
        s3 = self.s3 if "${s3}" in text else ""
        plan = manifests.fill(given, {"folder": str(backups), "s3": s3})
        (folder / "restore.yaml").write_text(yaml.safe_dump(plan))
        return {"restore": str(folder / "restore.yaml")}

    @cached_property
    def s3(self) -> str:
        """The URL of an S3 service with the buckets ``good`` and ``bare``."""
        return self._stack.enter_context(s3.service())

    @cached_property
    def backups(self) -> Path:
        """A folder with a manifest backup of the restore suite's cluster, after the example was applied to it."""
        target = self._folder / "backups"
        target.mkdir(mode=0o700)
        cluster = self._vault()
        cluster.apply(manifests.load([FIXTURES / "restore" / "vault.yaml"]))
        clock.pause(2)  # an object of the same second may be younger than the backup
        backup.make(cluster, target / "manifests")
        return target

    @cached_property
    def snapshots(self) -> Path:
        """The same folder with etcd snapshots. They need etcdctl, which only `k8sha doctor --prepare` installs."""
        target, cluster = self.backups, self._vault()
        # A restore of etcd has workloads to bring back. No check of availability judges what is in such a namespace.
        space, deployments = (
            cluster.create_namespace("k8sha-vault"),
            cluster.resource("apps/v1", "Deployment"),
        )
        canary.placed(cluster, space, "clerk", timeout=TIMEOUT)
        porter = canary.deployment("porter")
        porter["spec"]["replicas"] = 0
        held = {"metadata": {"name": "porter", "finalizers": ["vault.example.com/counted"]}}
        deployments.create({**porter, **held}, space)
        deployments.delete("porter", space)
        snapshot.take(cluster.storage, target / "earlier.db")
        deployments.patch("porter", {"metadata": {"finalizers": None}}, space)
        eventually(
            lambda: deployments.find("porter", space) is None,
            what="the porter is gone",
            timeout=TIMEOUT,
        )
        deployments.create(porter, space)
        snapshot.take(cluster.storage, target / "snapshot.db")
        return target

    def workloads(self, mutant: Mutant, folder: Path) -> dict[str, Any]:
        """The workloads of the base, mutated; none for a mutant that is a cluster's own option."""
        objects = mutated(mutant)
        (folder / "objects.yaml").write_text(yaml.safe_dump_all(manifests.in_order(objects)))
        return {"apply": [str(folder / "objects.yaml")]} if objects else {}

    def close(self) -> None:
        if "webhook" in vars(self):
            self.webhook.close()
        self._stack.close()
        for server in self._servers:
            server.shutdown()
            server.server_close()


def _store(folder: Path) -> None:
    """A backup a day for a month."""
    folder.mkdir()
    for day in range(32):
        file = folder / f"day-{day:02}.tar"
        file.write_bytes(b"x" * (2000 - day))
        moment = clock.epoch() - 60 - day * 86400
        os.utime(file, (moment, moment))


@cache
def certificates() -> dict[str, str]:
    """What Secrets have as ``${certificate}``: for shop.example, valid for long enough, or for ten days."""
    authority, made = Authority.create("shop-ca"), {}
    for name, days in {"certificate": 90, "certificate-of-ten-days": 10}.items():
        pair = authority.issue("shop", hosts=("shop.example",), life=timedelta(days=days))
        made[name] = base64.b64encode(pair.cert.encode()).decode()
    return made


def mutated(mutant: Mutant) -> list[Manifest]:
    """The workloads of a mutant's base, where it has one, with its changes."""
    base = FIXTURES / "workloads" / f"{mutant.base}.yaml"
    objects = manifests.load([base], certificates()) if base.exists() else []
    return [manifests.fill(o, certificates()) for o in mutant.changed(objects)]


def ingress_with_tls() -> list[Manifest]:
    """Where users of the good workloads come in. The namespace is theirs, with its labels."""
    found = manifests.load([FIXTURES / "workloads" / "ingress-with-tls.yaml"], certificates())
    return [o for o in found if o["kind"] != "Namespace"]


def touched(mutant: Mutant, objects: list[Manifest]) -> list[Manifest]:
    """Of the good set-up's applications those that a mutant changes, with what belongs to them: to make the others for
    each of many mutants took minutes."""
    overlaid = [
        ((one.get("spec") or {}).get("selector") or {}).get("matchLabels") or {}
        for one in mutant.overlay
    ]
    names = {change.name for change in mutant.patch} | {
        labels.get("app", "") for labels in overlaid
    }
    if "" in names or not names:
        return objects
    return [
        o
        for o in objects
        if o["metadata"].get("namespace") != SHOP
        or o["metadata"]["name"] in names
        or o in mutant.overlay
    ]


def moved(manifest: Manifest, space: str) -> Manifest:
    """An object of the example's namespace, or that namespace, in or as another one."""
    meta = dict(manifest["metadata"])
    if manifest["kind"] == "Namespace":
        meta["name"] = space
    elif meta.get("namespace") == SHOP:
        meta["namespace"] = space
    return {**manifest, "metadata": meta}

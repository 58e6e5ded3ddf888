"""The rig: kept local clusters, and pytest runs on them by the route that a user takes."""

from __future__ import annotations

import os
import secrets
import shutil
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant, union
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import FleetSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import usable_cores
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers import s3
from tests.matrix import Matrix
from tests.mutants import fleets, setups
from tests.mutants.outcome import SHOP, Outcome
from tests.mutants.rewind import rewind
from tests.mutants.setups import Setups

ROOT = Path(__file__).resolve().parents[2]
SUITES = ROOT / "suites"
WORKERS = {"tenancy": 2, "availability": 1, "failover": 1}
"""Runs at the same time on one rig. Tenants do not see each other; workloads are judged for a cluster as a whole."""
PATIENT = {"start_timeout": 600}
"""A machine that runs much beside takes minutes to start what takes seconds."""
OPTIONS: dict[str, dict[str, Any]] = {
    "tenancy": PATIENT,
    # A good control plane has three members; a lost node is given up soon, since the matrix waits for it.
    "availability": {
        **PATIENT,
        "members": 3,
        "nodes": 6,
        "node_grace": 6,
        "toleration": 2,
        "cpu": "64",
        "pods": 400,
        "links": True,
        "encryption": "secretbox",
    },
}
OPTIONS["restore"] = OPTIONS["availability"]
OPTIONS["failover"] = {**PATIENT, "nodes": 2}
HOMES = {"restore": "availability"}
"""Suites that are judged on the cluster of another one, by turns with it."""
GENEROUS = ("api=20s", "writes=60s", "election=15s", "quorum=60s", "takeover=60s")
"""Goals of the good set-up: that it holds is proved here, how quickly depends on who else is on the machine. Mutants
are held to the defaults, or to what they say."""
AT_ONCE = usable_cores() + 2
"""Runs at a time in all: each of them mostly waits for a cluster."""
LARGE = 2
"""So many runs does one of availability count for. It has three control planes to itself, which take a tenth of a
processor apiece when nothing happens: beside more of them the good set-up loses requests, and none ends sooner."""
TIMEOUT = 600.0
SLO = "2"
"""Seconds: the default may be too little on a machine that runs many sets of tests."""


class Rig:
    """One kept cluster a suite, and the runs on it. Clusters end with this process at the latest."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        env = Settings.from_environment()
        self.settings = Settings(
            env.cache, folder / "state", env.bin_dir, env.kubebuilder_assets, env.mirror
        )
        self.registry = Registry()
        self.keeper = ClusterProvisioner(self.settings, self.registry, lambda _: None)
        self._pools: dict[str, ThreadPoolExecutor] = {}
        self._clusters: dict[str, Future[str]] = {}
        self._makers = ThreadPoolExecutor(2)
        self._own = ThreadPoolExecutor(AT_ONCE - 1)
        self._run = RunFolder.create(self.settings)
        self._lock = threading.Lock()
        self._places, self._door = threading.Semaphore(AT_ONCE), threading.Lock()
        self.setups = Setups(folder, lambda: self._kept_cluster("restore"))
        self.matrix = Matrix()

    def apart(self, suite: str, work: Any, *args: Any) -> Future[Any]:
        """As `submit`, for what makes a cluster of its own: it runs beside the others and needs no kept one."""
        return self._own.submit(self._placed, HOMES.get(suite, suite), work, *args)

    def submit(self, suite: str, work: Any, *args: Any) -> Future[Outcome]:
        home = HOMES.get(suite, suite)
        if home not in self._pools:
            self._pools[home] = ThreadPoolExecutor(WORKERS[home])
        self._made(suite)
        return self._pools[home].submit(self._placed, home, work, *args)

    def _placed(self, home: str, work: Any, *args: Any) -> Any:
        """More runs at a time than `AT_ONCE` make each other slow, and none of them ends sooner. The good set-up of
        availability runs alone: API servers without CPU time fail requests, and AVL-SLO-001 rightly reports that."""
        weight = LARGE if home == "availability" else 1
        if work == self.good and args[0] == "availability":
            weight = AT_ONCE
        # One at a time, so that two who need several places do not wait for each other.
        with self._door:
            for _ in range(weight):
                self._places.acquire()
        try:
            return work(*args)
        finally:
            self._places.release(weight)

    def _made(self, suite: str) -> Future[str]:
        """The name of the kept cluster that a suite is judged on."""
        home = HOMES.get(suite, suite)
        with self._lock:
            if home not in self._clusters:
                self._clusters[home] = self._makers.submit(self._make, home)
        return self._clusters[home]

    def _make(self, suite: str) -> str:
        """A cluster as `k8sha up` keeps it, but owned by this process; returns its name."""
        name = f"rig-{suite}"[:30]
        state = self._keep(name, OPTIONS[suite])
        if suite == "tenancy":
            self._cluster(state).apply(manifests.load([setups.FIXTURES / "policies"]))
        if suite == "failover":
            fleets.furnish(self._cluster(state))
        return name

    def _keep(self, name: str, options: dict[str, Any]) -> ClusterState:
        spec = FleetSpec.model_validate({"clusters": {name: {"provider": "local", **options}}})
        order = spec.clusters[name]
        place = self.settings.fleets / name
        place.mkdir(mode=0o700, parents=True)
        journal = Journal(place / "journal.jsonl", run=f"up-{name}", label="k8sha-up")
        return self.keeper._make(
            name, order, order.provider_options(self.registry), place, journal, self._run.owner
        )

    def _broken(self, name: str, options: dict[str, Any], mutant: Mutant) -> ClusterState:
        """A kept cluster with the mutant's faults, on which the run finds itself."""
        state = self._keep(name, options)
        self._hurt(state, mutant)
        return state

    def _hurt(self, state: ClusterState, mutant: Mutant) -> None:
        """Makes the mutant's faults on a kept cluster."""
        faults = self.registry.get("local").faults(state)
        assert faults is not None
        for fault in mutant.faults:
            match fault.op:
                case "certify":
                    faults.certify(fault.component, fault.member, fault.seconds)
                case "rewind":
                    what = self._cluster(state), self.folder / f"rewind-{state.name}"
                    threading.Thread(target=rewind, args=what, daemon=True).start()
                case "learner":
                    self._add_learner(state, fault.member)
                case op:
                    getattr(faults, op)(fault.component, fault.member)

    def _add_learner(self, state: ClusterState, member: int) -> None:
        etcd = self._cluster(state).etcd
        learner = {"peerURLs": ["https://127.0.0.99:2380"], "isLearner": True}

        # etcd answers 503 until its members have been connected for five seconds (HealthInterval in
        # etcdserver/server.go), and a fast machine creates the cluster sooner.
        eventually(
            lambda: etcd.ask(member, "/v3/cluster/member/add", learner, timeout=10.0),
            what="etcd accepts a learner",
            accept=lambda _: True,
        )

    def _cluster(self, state: ClusterState) -> Cluster:
        return Cluster(
            state, self.registry.get("local"), run=self._run.run, private=self._run.private
        )

    def _kept_cluster(self, suite: str) -> Cluster:
        return self._cluster(ClusterState.load(self.settings.fleets / self._made(suite).result()))

    def good(self, suite: str) -> Outcome:
        """Every check of the suite on the good set-up."""
        older = self._good_snapshot() if suite == "restore" else None
        overlay = {
            "tenancy": setups.WEBHOOK,
            "availability": setups.HOOK + setups.ingress_with_tls(),
        }.get(suite, [])
        options = (
            [word for goal in GENEROUS for word in ("--k8sha-goal", goal)]
            if suite == "availability"
            else []
        )
        options += ["--k8sha-impact", "disrupt"]
        good = Mutant(
            title="the good set-up",
            checks=["TEN-FLW-000"],
            name="good",
            overlay=overlay,
            options=options,
        )
        outcome = self.run(suite, good, [])
        if older:
            # What passes with a snapshot of the drill's own must pass with an older one as well, and vice versa.
            twice = {result["check"] for result in older.results}
            rest = [
                r
                for r in outcome.results
                if r["check"] not in twice or r["verdict"] in {"failed", "inconclusive"}
            ]
            outcome.results = rest + older.results
            outcome.output += older.output
        return outcome

    def _good_snapshot(self) -> Outcome:
        """What is judged otherwise where the plan names a snapshot, which is older than the drill. It is restored
        before any that a drill makes itself: no revision is to be used twice."""
        checks = ["RST-ETC-002", "RST-ETC-006", "RST-ETC-007"]
        plan = {"etcd": {"snapshot": "${folder}/snapshot.db"}}
        named = Mutant(title="a good snapshot", checks=checks, name="good-snapshot", plan=plan)
        return self.run("restore", named, checks)

    def batch(self, mutants: list[Mutant]) -> dict[str, Outcome]:
        """Workload mutants, each in a namespace of its own, judged by one run; what was seen of each by name.

        They have a cluster of their own, which ends with the run: to sweep the namespaces costs more than to make it.
        """
        spaces = {mutant.name: f"{SHOP}-{mutant.name}" for mutant in mutants}
        checks = sorted({check for mutant in mutants for check in mutant.checks})
        objects = []
        for mutant in mutants:
            needed = setups.touched(mutant, setups.mutated(mutant))
            objects += [setups.moved(o, spaces[mutant.name]) for o in needed]
        whole = Mutant(
            title="a batch",
            checks=checks,
            base="none",
            cluster={"members": 1, "nodes": 3},
            overlay=objects,
            name="batch",
            suite="availability",
        )
        outcome = self.run("availability", whole, checks)
        return {name: outcome.part(space) for name, space in spaces.items()}

    def tenants(self, mutants: list[Mutant]) -> dict[str, Outcome]:
        """As `aliases`, for mutants of tenancy that need a cluster with other options: one that has those of all."""
        whole = union([mutant.model_copy(update={"patch": []}) for mutant in mutants])
        name = f"own-{secrets.token_hex(3)}"
        folder = self.folder / name
        folder.mkdir()
        for file, text in whole.files.items():
            (folder / file).write_text(text)
        options = {**OPTIONS["tenancy"], **manifests.fill(whole.cluster, {"folder": str(folder)})}
        try:
            state = self._keep(name, options)
            self._cluster(state).apply(manifests.load([setups.FIXTURES / "policies"]))
            return self.aliases(mutants, state, options)
        finally:
            self.keeper.drop(name)

    def aliases(
        self,
        mutants: list[Mutant],
        apart: ClusterState | None = None,
        options: dict[str, Any] | None = None,
    ) -> dict[str, Outcome]:
        """Mutants that live beside each other, each on a kept cluster of its own name, judged by one run: of tenancy
        with tenants of its own, of restore with a plan and backups of its own. They share the rig of their suite, or
        ``apart`` with its ``options``.

        The names all lead to the one rig, which is told of under each of them. What the run made stays until the rig
        goes: to sweep thirty namespaces costs more than to judge them.
        """
        deadline = clock.Deadline(TIMEOUT + 20 * len(mutants))
        folder = self.folder / f"batch-{secrets.token_hex(3)}"
        clusters, nodes, names = {}, [], {}
        for number, mutant in enumerate(mutants):
            name = f"m{number}-{folder.name[-6:]}"
            names[name] = mutant.name
            home = "tenancy" if mutant.base == "elsewhere" else mutant.suite
            kept = apart or ClusterState.load(self.settings.fleets / self._made(home).result())
            place = self.settings.fleets / name
            place.mkdir(mode=0o700)
            (place / "pki").symlink_to(Path(kept.place) / "pki")
            replace(kept, name=name, place=str(place)).save()
            own = folder / name
            own.mkdir(parents=True)
            made = (
                self.setups.restore(mutant, own)
                if mutant.suite == "restore"
                else self.setups.tenancy(mutant, name, own)
            )
            clusters[name] = {"provider": "local", **(options or OPTIONS[home]), **made}
            nodes += [f"{self.nodes[check]}[{name}]" for check in mutant.checks]
        try:
            results, output, code = self._pytest(
                folder, {"clusters": clusters}, nodes, deadline, ["--k8sha-keep", "always"]
            )
        finally:
            for name in names:
                shutil.rmtree(self.settings.fleets / name)
        seconds = deadline.spent / len(mutants)
        return {
            names[name]: Outcome(
                seconds, [r for r in results if r["cluster"] == name], output, code
            )
            for name in names
        }

    def together(self, mutants: list[Mutant]) -> dict[str, Outcome]:
        """Mutants that share a broken cluster, judged by one run; each must be seen in it."""
        outcome = self.mutant(union(mutants))
        return {mutant.name: outcome for mutant in mutants}

    def fleets(self, mutants: list[Mutant]) -> dict[str, Outcome]:
        """Mutants of the fleet, judged by one run: a good cluster, a broken one, and the contexts that are wrong."""
        whole = union(mutants)
        deadline = clock.Deadline(TIMEOUT)
        folder = self.folder / f"fleet-{secrets.token_hex(3)}"
        folder.mkdir()
        good = ClusterState.load(self.settings.fleets / self._made("failover").result())
        west = f"west-{folder.name[-6:]}"
        options = {**OPTIONS["failover"], **manifests.fill(whole.cluster, {"older": self.older})}
        try:
            broken = self._keep(west, options)
            fleets.await_leaders(self._cluster(broken))
            self._hurt(broken, whole)
            for manifest in whole.overlay:
                self._cluster(broken).resource(manifest["apiVersion"], manifest["kind"]).create(
                    manifest, manifest["metadata"].get("namespace", "")
                )
            with fleets.contexts(
                folder, self._cluster(good), Path(broken.kubeconfig), whole.contexts
            ) as orders:
                nodes = [self.nodes[check] for check in whole.checks]
                results, output, code = self._pytest(
                    folder, {"clusters": orders}, nodes, deadline, []
                )
        finally:
            self.keeper.drop(west)
        seconds = deadline.spent / len(mutants)
        # Each counts for its own checks alone: what another one of the fleet broke is no merit of it.
        return {
            mutant.name: Outcome(
                seconds, [r for r in results if r["check"] in mutant.checks], output, code
            )
            for mutant in mutants
        }

    @cached_property
    def older(self) -> str:
        """The version of Kubernetes that came two before the rig's, such as 1.32."""
        said = self._kept_cluster("failover").client.get("/version")
        return f"{said['major']}.{int(said['minor'].rstrip('+')) - 2}"

    def mutant(self, mutant: Mutant) -> Outcome:
        return self.run(mutant.suite, mutant, mutant.checks)

    def run(self, suite: str, mutant: Mutant, checks: list[str]) -> Outcome:
        """Runs pytest in a process of its own on the mutated set-up; ``checks`` empty means all."""
        deadline = clock.Deadline(TIMEOUT)
        unique = f"{mutant.name[:16].rstrip('-')}-{secrets.token_hex(3)}"
        folder = self.folder / unique
        folder.mkdir()
        # An own cluster is of another name, so that it is not taken for the kept one.
        own = bool(mutant.cluster or mutant.faults)
        name = f"own-{secrets.token_hex(3)}" if own else self._made(suite).result()
        for file, text in mutant.files.items():
            filled = manifests.fill(text, {"folder": str(folder), "refuser": self.setups.refuser})
            (folder / file).write_text(filled)
        options = {**OPTIONS[suite], **manifests.fill(mutant.cluster, {"folder": str(folder)})}
        order: dict[str, Any] = {"provider": "local", **options}
        match suite:
            case "tenancy":
                order |= self.setups.tenancy(mutant, unique, folder)
            case "restore":
                order |= self.setups.restore(mutant, folder)
            case _:
                order |= self.setups.workloads(mutant, folder)
        if suite == "tenancy" and mutant.cluster:
            order["apply"] = [str(setups.FIXTURES / "policies")]
        nodes = [self.nodes[check] for check in checks or self.of_suite(suite)]
        if mutant.faults:
            self._broken(name, options, mutant)
        clusters = {name: order}
        if suite == "failover":
            clusters["second"] = {"provider": "local", **options}
        try:
            results, output, code = self._pytest(
                folder, {"clusters": clusters}, nodes, deadline, mutant.options
            )
        finally:
            if mutant.faults:
                self.keeper.drop(name)
        return Outcome(deadline.spent, results, output, code)

    def _pytest(
        self,
        folder: Path,
        fleet: dict[str, Any],
        nodes: list[str],
        deadline: clock.Deadline,
        more: list[str],
    ) -> tuple[list[dict[str, Any]], str, int]:
        """A run as a user starts it; returns its results, its output and its exit code."""
        (folder / "fleet.yaml").write_text(yaml.safe_dump(fleet))
        record = folder / "record.jsonl"
        argv = [
            sys.executable,
            "-m",
            "pytest",
            "-p",
            "no:cacheprovider",
            "-q",
            "--no-header",
            "--tb=short",
        ]
        # Checks judge and do not assert; to rewrite and to load what is not used took most of the time.
        argv += ["--assert=plain", "-p", "no:hypothesispytest"]
        argv += ["--k8sha-slo", SLO]
        argv += [
            "--k8sha-fleet",
            str(folder / "fleet.yaml"),
            "--k8sha-record",
            str(record),
            *more,
            *nodes,
        ]
        env = {**os.environ, "K8SHA_STATE": str(self.settings.state)}
        env |= {name.upper(): value for name, value in s3.KEYS.items()}
        env["PYTHONPATH"] = os.pathsep.join(filter(None, [str(ROOT), env.get("PYTHONPATH")]))
        done = processes.run(argv, env=env, cwd=ROOT, timeout=deadline.left, check=False)
        lines = hash_chain.read(record).lines if record.exists() else []
        results = [line["data"] for line in lines if line["kind"] == "result"]
        return results, done.stdout + done.stderr, done.code

    def of_suite(self, suite: str) -> list[str]:
        return [
            check for check, node in self.nodes.items() if Path(node).is_relative_to(SUITES / suite)
        ]

    @cached_property
    def nodes(self) -> dict[str, str]:
        """The node id of each check."""
        return Catalogue.of([SUITES]).nodes

    def close(self) -> None:
        for pool in [*self._pools.values(), self._makers, self._own]:
            pool.shutdown(wait=True, cancel_futures=True)
        self.setups.close()
        for name in self.keeper.kept():
            self.keeper.drop(name)
        self._run.close(clean=True)

"""Measures common commands, and prints the ratios of their times to those of comparable tools.

usage: python -m benchmarks.speed [LINE…] [--baseline COMMIT] [--public-charts SNAPSHOT] [--well-run SNAPSHOT]
                                  [--manifests FOLDER]

It measures HEAD, without uncommitted changes. A line that lacks an input, or kube-score, Popeye or kind on PATH, says
so. With --baseline, each command also runs with that commit, and the verdicts of both are compared.
"""

from __future__ import annotations

import argparse
import json
import shutil
import socket
import sys
import tempfile
from collections import Counter, defaultdict
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from benchmarks import first_test, large_cluster, random_cluster
from benchmarks.lint import kube_score_findings
from benchmarks.meter import ROOT, Cost, Release, environment, measure
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from pytest_k8sha.api.cluster import Cluster

DEMO = [
    "--suite=availability,failover,tenancy",
    "--skip=AVL-API-004,AVL-ETC-007,AVL-LDR-002,AVL-LDR-003,AVL-NOD-001,AVL-ZON-001,AVL-SLO-001,TEN-FLW-001,TEN-LIF-004",
]
"""The options of ci/demo."""
FIRST_ENTRY = "\n 1. "
"""The start of the list of `k8sha check`, which is printed all at once."""


class Missing(Exception):
    """A line lacks an input or a program."""


def program(name: str) -> str:
    if path := shutil.which(name):
        return path
    raise Missing(f"{name} is not on PATH")


def in_turns(rounds: int, *commands: Callable[[], Cost]) -> list[Cost]:
    """Returns the median cost of each command. They take turns, so that a change in load affects all."""
    samples = [[command() for command in commands] for _ in range(rounds)]
    return [Cost.median(costs) for costs in zip(*samples, strict=True)]


def show(line: str, ours: Cost, references: dict[str, Cost]) -> None:
    print(f"{line}: {ours.cpu:.2f} CPU s, {ours.wall:.2f} s, {ours.megabytes:.0f} MB")
    for name, theirs in references.items():
        cpu = ours.cpu / theirs.cpu
        wall = ours.wall / theirs.wall
        print(
            f"  {cpu:.2f} times the CPU time and {wall:.2f} times the wall time of {name}"
            f" ({theirs.cpu:.2f} CPU s, {theirs.wall:.2f} s)"
        )


def record(release: Release) -> list[dict[str, Any]]:
    """Returns the lines of the record of a release's last run."""
    text = (release.folder / "k8sha-out" / "record.jsonl").read_text()
    return [json.loads(line) for line in text.splitlines()]


def verdicts(release: Release) -> dict[str, Counter[str]]:
    """Returns the verdicts of each check in a release's last run."""
    by_check: dict[str, Counter[str]] = defaultdict(Counter)
    for line in record(release):
        if line["kind"] == "result":
            result = line["data"]
            by_check[result["check"]][f"{result['verdict']} on {result['cluster']}"] += 1
    return by_check


def context(cluster: Cluster) -> str:
    return f"--cluster=large=context,kubeconfig={cluster.state.kubeconfig}"


@dataclass
class Benchmark:
    """Each method whose name is in `LINES` measures some lines of the table in docs/performance.md."""

    release: Release
    baseline: Release | None
    options: argparse.Namespace
    folder: Path
    cleanup: ExitStack

    def compare(
        self,
        line: str,
        arguments: Sequence[str | Path],
        peers: dict[str, Callable[[], Cost]] | None = None,
        rounds: int = 1,
    ) -> None:
        """Runs `k8sha` in turns with its peers and the baseline, and prints the ratios."""
        references = dict(peers or {})
        if self.baseline:
            references[self.baseline.commit] = partial(self.baseline.k8sha, *arguments)

        command = partial(self.release.k8sha, *arguments)
        ours, *theirs = in_turns(rounds, command, *references.values())
        show(line, ours, dict(zip(references, theirs, strict=True)))

        if self.baseline and arguments[0] in {"run", "check", "whatif"}:
            self.compare_verdicts(self.baseline)

    def compare_verdicts(self, baseline: Release) -> None:
        before = verdicts(baseline)
        after = verdicts(self.release)
        common = sorted(before.keys() & after.keys())
        changed = [check for check in common if before[check] != after[check]]

        print(f"  {len(common) - len(changed)} of {len(common)} checks have the same verdicts")
        for check in changed:
            print(f"  {check}: {', '.join(after[check] - before[check])}")

    def beside_pytest(self, line: str, arguments: Sequence[str | Path]) -> None:
        argv = [self.release.bin / "python", "-c", "import pytest"]
        peers = {"`import pytest`": partial(measure, argv, self.folder)}
        self.compare(line, arguments, peers, rounds=5)

    @cached_property
    def kubeconfig(self) -> Path:
        """Starts a copy of the public charts, which the commands treat as an existing cluster."""
        if not self.options.public_charts:
            raise Missing("name the snapshot with --public-charts")

        self.cleanup.callback(self.release.k8sha, "down", "--all")
        self.release.k8sha("up", f"--cluster=charts=twin,snapshot={self.options.public_charts}")
        return self.release.folder / "state" / "fleets" / "charts" / "kubeconfig"

    @property
    def prod(self) -> str:
        return f"--cluster=prod=context,kubeconfig={self.kubeconfig}"

    def commands(self) -> None:
        for arguments in (["explain", "AVL-PDB-001"], ["catalog"], ["rbac"]):
            self.beside_pytest(arguments[0], arguments)

        manifests = self.release.source / "examples/shop/k8s"
        self.beside_pytest("lint of a small folder", ["lint", manifests])

        for release in filter(None, [self.release, self.baseline]):
            release.k8sha("run", self.prod)
        self.beside_pytest("findings", ["findings"])

    def one_check(self) -> None:
        self.beside_pytest("one check", ["run", "AVL-PDB-001", self.prod])

    def read_only(self) -> None:
        popeye = [
            program("popeye"),
            "--all-namespaces",
            f"--kubeconfig={self.kubeconfig}",
            "--force-exit-zero",
            f"--logs={self.folder / 'popeye.log'}",
        ]
        peers = {"Popeye": partial(measure, popeye, self.folder, codes=[0])}
        self.compare("all read-only checks", ["run", self.prod], peers, rounds=3)

    def check(self) -> None:
        """Checks a copy of each snapshot as an existing cluster."""
        snapshots = {"public-charts": self.options.public_charts, "well-run": self.options.well_run}
        for name, snapshot in snapshots.items():
            if not snapshot:
                print(f"check of {name}: incomplete: name the snapshot with --{name}")
                continue

            self.release.k8sha("up", f"--cluster=checked=twin,snapshot={snapshot}")
            try:
                self._check(name, self.release.folder / "state/fleets/checked/kubeconfig")
            finally:
                self.release.k8sha("down", "checked")

    def _check(self, name: str, kubeconfig: Path) -> None:
        arguments = ["check", f"--cluster=prod=context,kubeconfig={kubeconfig}"]
        releases = filter(None, [self.release, self.baseline])
        commands = [partial(release.k8sha, *arguments, text=FIRST_ENTRY) for release in releases]
        ours, *others = in_turns(3, *commands)
        print(
            f"check of {name}: the list after {ours.wall_until_text:.2f} s; with the patches"
            f" {ours.cpu:.2f} CPU s, {ours.wall:.2f} s, {ours.megabytes:.0f} MB"
        )
        if not self.baseline:
            return

        (theirs,) = others
        commit = self.baseline.commit
        wall = ours.wall_until_text / theirs.wall_until_text
        cpu = ours.cpu / theirs.cpu
        print(
            f"  the list: {wall:.2f} times the wall time of {commit} ({theirs.wall_until_text:.2f} s)"
        )
        print(
            f"  with the patches: {cpu:.2f} times the CPU time of {commit} ({theirs.cpu:.2f} CPU s)"
        )
        self.compare_verdicts(self.baseline)

    def change(self) -> None:
        """The pull request doubles the CPU request of one Deployment."""
        prod = self.prod
        public_charts = self.options.public_charts
        change = self._doubled_request(public_charts, "prometheus-adapter")
        self.compare("whatif --change", ["whatif", prod, *change])

        line = "whatif --change --snapshot"
        self.compare(f"{line}, public charts", ["whatif", "--snapshot", public_charts, *change])

        well_run = self.options.well_run
        if not well_run:
            raise Missing("name the second snapshot with --well-run")
        change = self._doubled_request(well_run, "temporal-frontend")
        self.compare(f"{line}, production values", ["whatif", "--snapshot", well_run, *change])

    def _doubled_request(self, snapshot: Path, name: str) -> list[str | Path]:
        """Writes the manifest of a Deployment before and after the change, and returns the options for both."""
        deployment = self._deployment(snapshot, name)
        requests = deployment["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]
        cpu = requests["cpu"]
        doubled = f"{2 * int(cpu.removesuffix('m'))}m"

        options: list[str | Path] = []
        for option, value in (("base", cpu), ("change", doubled)):
            requests["cpu"] = value
            path = self.folder / f"{option}.yaml"
            path.write_text(yaml_io.dump(deployment))
            options += [f"--{option}", path]
        return options

    def _deployment(self, snapshot: Path, name: str) -> dict[str, Any]:
        """Returns the manifest of a Deployment of a snapshot."""
        for line in snapshot.read_text().splitlines():
            live = json.loads(line)
            if live.get("kind") == "Deployment" and live["metadata"]["name"] == name:
                metadata = {key: live["metadata"][key] for key in ("name", "namespace", "labels")}
                return {
                    "apiVersion": "apps/v1",
                    "kind": "Deployment",
                    "metadata": metadata,
                    "spec": live["spec"],
                }
        raise Missing(f"the snapshot has no Deployment {name}")

    def large(self) -> None:
        objects = large_cluster.original(self.folder)
        with large_cluster.local_cluster(
            self.folder, "large", nodes=0, **large_cluster.IDLE
        ) as cluster:
            large_cluster.copy(cluster, objects, range(50))
            arguments = ["run", context(cluster), large_cluster.SKIP]
            self.compare("all read-only checks on 1,000 nodes", arguments)

            run = record(self.release)[0]["data"]["run"]
            print(f"  {len(large_cluster.requests(cluster, run)):,} requests")

    def whatif(self) -> None:
        with large_cluster.local_cluster(self.folder, "large", nodes=0, audit="none") as cluster:
            random_cluster.fill(cluster, 100)
            self.compare("whatif on 100 nodes", ["whatif", context(cluster)])

    def zone(self) -> None:
        snapshot = self.folder / "large.jsonl"
        with large_cluster.local_cluster(self.folder, "large", nodes=0, audit="none") as cluster:
            random_cluster.fill(cluster, 1000)
            # A later release reads the snapshots of an earlier one.
            (self.baseline or self.release).k8sha("snapshot", context(cluster), snapshot)

        arguments = ["whatif", "--snapshot", snapshot, "--lose=zone=eu-1a"]
        self.compare("one zone of a 1,000-node snapshot", arguments)

    def lint(self) -> None:
        """Each workload is the bundled good Deployment with its Service and budget; a namespace has 100."""
        good = yaml_io.load_all((ROOT / "fixtures/workloads/good.yaml").read_text())[1:4]
        text = yaml_io.dump_all(good, sort_keys=True, explicit_start=True)
        path = self.folder / "workloads.yaml"
        with path.open("w") as file:
            for n in range(5000):
                file.write(text.replace("shop", f"team-{n // 100}").replace("web", f"app-{n}"))
        self._lint("lint of 5,000 workloads", [path], rounds=1)

        if not self.options.manifests:
            raise Missing("name a folder of public manifests with --manifests")
        files = sorted(self.options.manifests.rglob("*.y*ml"))
        readable = [file for file in files if kube_score_findings(file) is not None]
        self._lint(f"lint of {len(readable)} public files", readable, rounds=5)

    def _lint(self, line: str, paths: list[Path], rounds: int) -> None:
        peer = partial(measure, [program("kube-score"), "score", *paths], self.folder)
        self.compare(line, ["lint", *paths], {"kube-score": peer}, rounds)

    def demo(self) -> None:
        for release in filter(None, [self.release, self.baseline]):
            release.k8sha("run", "AVL-PDB-001")  # fills the caches
        self.compare("the demo", ["run", *DEMO])

    def first_test(self) -> None:
        """The times include the deletion of the cluster. Both images are in the engine before."""
        program("kind")
        program("kubectl")
        shop = self.folder / "shop"
        try:
            image = first_test.prepare(shop, "1.34")
        except LookupError as error:
            raise Missing(error) from error

        with socket.create_server(("127.0.0.1", 0)) as free:
            port = str(free.getsockname()[1])
        env = environment(PORT=port, K8SHA_STATE=shop / "state", KUBECONFIG=shop / "kubeconfig")
        run = partial(measure, cwd=shop, env=env, codes=[0])

        our_test = [
            self.release.bin / "pytest",
            "test_first.py::test_ours",
            f"--k8sha-cluster=dev=kind,nodes=1,image={image}",
        ]
        their_test = [
            self._install_peer() / "pytest",
            "test_first.py::test_theirs",
            "--k8s-provider=kind",
            f"--k8s-version={image.partition(':v')[2]}",
            f"--k8s-cluster-name={nonce('peer')}",
        ]
        ours, theirs = in_turns(3, partial(run, our_test), partial(run, their_test))
        show("the first test on kind", ours, {"pytest-kubernetes": theirs})

    def _install_peer(self) -> Path:
        """Installs pytest-kubernetes, and returns the folder with its programs."""
        peer = self.folder / "peer"
        uv = [sys.executable, "-m", "uv", "--quiet"]
        processes.run([*uv, "venv", f"--python={sys.executable}", peer], timeout=120)

        install = ["pip", "install", "--compile-bytecode", f"--python={peer}"]
        processes.run([*uv, *install, "pytest-kubernetes==0.9.0"], timeout=600)
        return peer / "bin"

    def tests(self) -> None:
        references = {}
        if self.baseline:
            references[self.baseline.commit] = self._run_tests(self.baseline)
        show("ci/test after the demo", self._run_tests(self.release), references)

    def _run_tests(self, release: Release) -> Cost:
        """Measures ci/test in a new clone with empty caches, in which ci/demo runs first."""
        clone = self.folder / f"clone-{release.commit}"
        processes.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], timeout=300)
        processes.run(["git", "checkout", "--quiet", release.commit], cwd=clone, timeout=300)

        cache = self.folder / f"cache-{release.commit}"
        env = environment(
            K8SHA_CACHE=cache / "k8sha", UV_CACHE_DIR=cache / "uv", PIP_CACHE_DIR=cache / "pip"
        )
        measure([clone / "ci" / "demo"], clone, env=env, codes=[0])
        return measure([clone / "ci" / "test"], clone, env=env, codes=[0])


LINES = (
    "commands",
    "one-check",
    "read-only",
    "check",
    "change",
    "large",
    "whatif",
    "zone",
    "lint",
    "demo",
    "first-test",
    "tests",
)


def main() -> None:
    def path(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "lines", nargs="*", metavar="LINE", help=f"one of {', '.join(LINES)}; the default is all"
    )
    parser.add_argument("--baseline", metavar="COMMIT", help="a commit to compare with")
    parser.add_argument(
        "--public-charts",
        type=path,
        metavar="SNAPSHOT",
        help="a snapshot of a cluster of public charts",
    )
    parser.add_argument(
        "--well-run",
        type=path,
        metavar="SNAPSHOT",
        help="a snapshot of a cluster of public charts with production values",
    )
    parser.add_argument(
        "--manifests", type=path, metavar="FOLDER", help="public manifests for the linter"
    )
    parser.add_argument(
        "--keep",
        type=path,
        metavar="FOLDER",
        help="keep the installed releases there, and reuse them",
    )
    options = parser.parse_args()
    if unknown := set(options.lines) - set(LINES):
        parser.error(f"no line {', '.join(unknown)}; the lines are {', '.join(LINES)}")

    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="k8sha-bench-")))
        installs = options.keep or folder
        release = Release.install("HEAD", installs)
        baseline = Release.install(options.baseline, installs) if options.baseline else None

        benchmark = Benchmark(release, baseline, options, folder, cleanup)
        for line in options.lines or LINES:
            try:
                getattr(benchmark, line.replace("-", "_"))()
            except Missing as reason:
                print(f"{line}: incomplete: {reason}")


if __name__ == "__main__":
    main()

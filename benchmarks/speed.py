"""Runs common commands with this commit and with an earlier one, and prints the ratios of their times.

usage: python -m benchmarks.speed [LINE…] [--baseline COMMIT] [--public-charts SNAPSHOT] [--manifests FOLDER]

It measures HEAD, without uncommitted changes. All lines take over an hour. A line that lacks an input, or
kube-score, Popeye or kind on PATH, says so. The targets refer to baba65ff. Checks have changed since then, so use a
recent baseline to see whether an optimisation changes a verdict.
"""

from __future__ import annotations

import argparse
import json
import shutil
import socket
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from benchmarks import first_test, large_cluster, random_cluster
from benchmarks.lint import kube_score_findings
from benchmarks.meter import ROOT, Cost, Release, environment, measure
from pytest_k8sha.core import processes
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from pytest_k8sha.clusters.cluster import Cluster

DEMO = [
    "--suite=availability,failover,tenancy",
    "--skip=AVL-API-004,AVL-ETC-007,AVL-LDR-002,AVL-LDR-003,AVL-NOD-001,AVL-ZON-001,AVL-SLO-001,TEN-FLW-001,TEN-LIF-004",
]
"""The options of ci/demo."""


class Missing(Exception):
    """A line lacks an input or a program."""


def program(name: str) -> str:
    if path := shutil.which(name):
        return path
    raise Missing(f"{name} is not on PATH")


def in_turns(rounds: int, *commands: Callable[[], Cost]) -> list[Cost]:
    """The median cost of each command. They take turns, so that a change in the machine's load affects all."""
    samples = [[command() for command in commands] for _ in range(rounds)]
    return [Cost.median(costs) for costs in zip(*samples, strict=True)]


def show(
    line: str,
    ours: Cost,
    reference: str,
    theirs: Cost,
    target: float | None = None,
    by: str = "cpu",
) -> None:
    ratio = getattr(ours, by) / getattr(theirs, by)
    result = (
        ""
        if target is None
        else f"; target {target:g} of {by} time: {'met' if ratio <= target else 'MISSED'}"
    )
    print(
        f"{line}: {ours.cpu / theirs.cpu:.2f} of the CPU time and {ours.wall / theirs.wall:.2f} of the wall time of"
        f" {reference} (CPU {ours.cpu:.2f} s and {theirs.cpu:.2f} s,"
        f" wall {ours.wall:.2f} s and {theirs.wall:.2f} s){result}"
    )


def record(folder: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (folder / "record.jsonl").read_text().splitlines()]


def verdicts(folder: Path) -> dict[str, Counter[str]]:
    found: dict[str, Counter[str]] = {}
    for result in (line["data"] for line in record(folder) if line["kind"] == "result"):
        found.setdefault(result["check"], Counter())[
            f"{result['verdict']} on {result['cluster']}"
        ] += 1
    return found


def context(cluster: Cluster) -> str:
    return f"--cluster=large=context,kubeconfig={cluster.state.kubeconfig}"


@dataclass
class Benchmark:
    """Each method whose name is in `LINES` measures some lines of the table in docs/performance.md."""

    new: Release
    old: Release
    options: argparse.Namespace
    folder: Path
    cleanup: ExitStack

    def compare(
        self,
        line: str,
        arguments: Sequence[str | Path],
        target: float,
        by: str = "cpu",
        rounds: int = 1,
    ) -> Cost:
        """Runs a command that writes a record with both releases."""
        out = self.folder / nonce("out")
        old, new = in_turns(
            rounds,
            *(partial(r.k8sha, *arguments, "--out", out / r.commit) for r in (self.old, self.new)),
        )
        show(line, new, self.old.commit, old, target, by)
        self.compare_verdicts(out / self.new.commit, out / self.old.commit)
        return new

    def compare_verdicts(self, new: Path, *old: Path) -> None:
        after, before = (
            verdicts(new),
            {check: found for folder in old for check, found in verdicts(folder).items()},
        )
        common = sorted(after.keys() & before.keys())
        changed = [
            f"{check} ({', '.join(after[check] - before[check])})"
            for check in common
            if after[check] != before[check]
        ]
        print(
            f"  {len(common) - len(changed)} of {len(common)} checks have the same verdicts",
            *changed,
            sep="; ",
        )

    def beside_pytest(self, line: str, arguments: Sequence[str | Path], target: float) -> None:
        imports = partial(measure, [self.new.bin / "python", "-c", "import pytest"], self.folder)
        runs = (partial(release.k8sha, *arguments) for release in (self.old, self.new))
        reference, old, new = in_turns(5, imports, *runs)
        show(line, new, "`import pytest`", reference, target)
        show("  the same", new, self.old.commit, old)

    @cached_property
    def kubeconfig(self) -> Path:
        """Starts a twin of the public charts, which the commands treat as an existing cluster."""
        if not self.options.public_charts:
            raise Missing("name the snapshot with --public-charts")
        self.cleanup.callback(self.new.k8sha, "down", "--all")
        self.new.k8sha("up", f"--cluster=charts=twin,snapshot={self.options.public_charts}")
        return self.new.folder / "state" / "fleets" / "charts" / "kubeconfig"

    @property
    def prod(self) -> str:
        return f"--cluster=prod=context,kubeconfig={self.kubeconfig}"

    def commands(self) -> None:
        for arguments in (["explain", "AVL-PDB-001"], ["catalog"], ["rbac"]):
            self.beside_pytest(arguments[0], arguments, 1.5)
        self.beside_pytest(
            "lint of a small folder", ["lint", self.new.source / "examples/shop/k8s"], 1.5
        )
        for release in (self.old, self.new):
            release.k8sha("run", self.prod)
        self.beside_pytest("findings", ["findings"], 1.5)

    def one_check(self) -> None:
        self.beside_pytest("one check", ["run", "AVL-PDB-001", self.prod], 5)

    def read_only(self) -> None:
        ours = self.compare("all read-only checks", ["run", self.prod], 0.25, rounds=3)
        popeye = [
            program("popeye"),
            "--all-namespaces",
            f"--kubeconfig={self.kubeconfig}",
            "--force-exit-zero",
        ]
        [theirs] = in_turns(
            3,
            partial(
                measure, [*popeye, f"--logs={self.folder / 'popeye.log'}"], self.folder, codes=[0]
            ),
        )
        show("  the same", ours, "Popeye", theirs)

    def check(self) -> None:
        outs = [self.folder / name for name in ("check", "run", "whatif")]
        old = self.old.k8sha("run", self.prod, "--out", outs[1]) + self.old.k8sha(
            "whatif", self.prod, "--out", outs[2]
        )
        new = self.new.k8sha("check", self.prod, "--out", outs[0])
        show("check", new, f"run and whatif of {self.old.commit}", old, 0.4)
        self.compare_verdicts(*outs)

    def change(self) -> None:
        """The pull request doubles the CPU request of one Deployment."""
        prod, objects = (
            self.prod,
            map(json.loads, self.options.public_charts.read_text().splitlines()),
        )
        live = next(
            o
            for o in objects
            if o.get("kind") == "Deployment" and o["metadata"]["name"] == "prometheus-adapter"
        )
        metadata = {key: live["metadata"][key] for key in ("name", "namespace", "labels")}
        deployment = {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": metadata,
            "spec": live["spec"],
        }
        for name, cpu in (("base", "102m"), ("change", "204m")):
            live["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = cpu
            (self.folder / f"{name}.yaml").write_text(yaml.safe_dump(deployment))
        change = ["--base", self.folder / "base.yaml", "--change", self.folder / "change.yaml"]
        self.compare("whatif --change", ["whatif", prod, *change], 0.2)
        self.compare(
            "whatif --change --snapshot",
            ["whatif", "--snapshot", self.options.public_charts, *change],
            0.2,
        )

    def large(self) -> None:
        objects = large_cluster.original(self.folder)
        with large_cluster.local_cluster(
            self.folder, "large", nodes=0, **large_cluster.IDLE
        ) as cluster:
            large_cluster.copy(cluster, objects, range(50))
            old, new = (
                release.k8sha("run", context(cluster), large_cluster.SKIP)
                for release in (self.old, self.new)
            )
            show("all read-only checks on 1,000 nodes", new, self.old.commit, old, 0.5, "wall")
            outs = [release.folder / "k8sha-out" for release in (self.new, self.old)]
            sent = [
                len(large_cluster.requests(cluster, record(out)[0]["data"]["run"])) for out in outs
            ]
        print(f"  {new.megabytes:.0f} MB and {old.megabytes:.0f} MB; target 200")
        print(f"  {sent[0]:,} requests and {sent[1]:,}; target 3,000")
        self.compare_verdicts(*outs)

    def whatif(self) -> None:
        with large_cluster.local_cluster(self.folder, "large", nodes=0, audit="none") as cluster:
            random_cluster.fill(cluster, 100)
            self.compare("whatif on 100 nodes", ["whatif", context(cluster)], 0.5)

    def zone(self) -> None:
        snapshot = self.folder / "large.jsonl"
        with large_cluster.local_cluster(self.folder, "large", nodes=0, audit="none") as cluster:
            random_cluster.fill(cluster, 1000)
            self.old.k8sha("snapshot", context(cluster), snapshot)
        self.compare(
            "one zone of a 1,000-node snapshot",
            ["whatif", "--snapshot", snapshot, "--lose=zone=eu-1a"],
            0.25,
        )

    def lint(self) -> None:
        """Each workload is the bundled good Deployment with its Service and budget; a namespace has 100."""
        good = list(yaml.safe_load_all((ROOT / "fixtures/workloads/good.yaml").read_text()))[1:4]
        text, path = yaml.safe_dump_all(good, explicit_start=True), self.folder / "workloads.yaml"
        path.write_text(
            "".join(
                text.replace("shop", f"team-{n // 100}").replace("web", f"app-{n}")
                for n in range(5000)
            )
        )
        self._lint("lint of 5,000 workloads", [path], 1, rounds=1)
        if not self.options.manifests:
            raise Missing("name a folder of public manifests with --manifests")
        paths = [
            path
            for path in sorted(self.options.manifests.rglob("*.y*ml"))
            if kube_score_findings(path) is not None
        ]
        self._lint(f"lint of {len(paths)} public files", paths, 2, rounds=5)

    def _lint(self, line: str, paths: list[Path], target: float, rounds: int) -> None:
        peer = partial(measure, [program("kube-score"), "score", *paths], self.folder)
        theirs, old, new = in_turns(
            rounds, peer, *(partial(r.k8sha, "lint", *paths) for r in (self.old, self.new))
        )
        show(line, new, "kube-score", theirs, target)
        show("  the same", new, self.old.commit, old)

    def demo(self) -> None:
        """A first run fills the caches. This commit skips the checks that the baseline lacks."""
        outs = [release.folder / "k8sha-out" for release in (self.new, self.old)]
        for release in (self.old, self.new):
            release.k8sha("run", "AVL-PDB-001")
        old = self.old.k8sha("run", *DEMO)
        self.new.k8sha("run", *DEMO, "--impact=observe")
        added = [f"--skip={check}" for check in verdicts(outs[0]).keys() - verdicts(outs[1]).keys()]
        show(
            "the warm demo", self.new.k8sha("run", *DEMO, *added), self.old.commit, old, 0.5, "wall"
        )
        self.compare_verdicts(*outs)

    def first_test(self) -> None:
        """The times include the deletion of the cluster. Both images are in the engine before."""
        program("kind"), program("kubectl")
        shop, peer = self.folder / "shop", self.folder / "peer"
        try:
            image = first_test.prepare(shop, "1.34")
        except LookupError as error:
            raise Missing(error) from error
        uv = [sys.executable, "-m", "uv", "--quiet"]
        processes.run([*uv, "venv", f"--python={sys.executable}", peer], timeout=120)
        processes.run(
            [
                *uv,
                "pip",
                "install",
                "--compile-bytecode",
                f"--python={peer}",
                "pytest-kubernetes==0.9.0",
            ],
            timeout=600,
        )
        with socket.create_server(("127.0.0.1", 0)) as free:
            env = environment(
                PORT=str(free.getsockname()[1]),
                K8SHA_STATE=shop / "state",
                KUBECONFIG=shop / "kubeconfig",
            )
        test = ["test_first.py::test_ours", f"--k8sha-cluster=dev=kind,nodes=1,image={image}"]
        provider = [
            "--k8s-provider=kind",
            f"--k8s-version={image.partition(':v')[2]}",
            f"--k8s-cluster-name={nonce('peer')}",
        ]
        commands = (
            [self.new.bin / "pytest", *test],
            [peer / "bin" / "pytest", "test_first.py::test_theirs", *provider],
        )
        ours, theirs = in_turns(
            3, *(partial(measure, argv, shop, env=env, codes=[0]) for argv in commands)
        )
        show("the first test on kind", ours, "pytest-kubernetes", theirs, 1, "wall")

    def tests(self) -> None:
        """Each release gets a new clone and empty caches, in which ci/demo runs first."""
        costs = []
        for release in (self.old, self.new):
            clone, cache = (
                self.folder / f"clone-{release.commit}",
                self.folder / f"cache-{release.commit}",
            )
            processes.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], timeout=300)
            processes.run(["git", "checkout", "--quiet", release.commit], cwd=clone, timeout=300)
            env = environment(
                K8SHA_CACHE=cache / "k8sha", UV_CACHE_DIR=cache / "uv", PIP_CACHE_DIR=cache / "pip"
            )
            measure([clone / "ci" / "demo"], clone, env=env, codes=[0])
            costs.append(
                measure(
                    [clone / "ci" / "test"],
                    clone,
                    env=env,
                    codes=[0, 1] if release is self.old else [0],
                )
            )
        show("ci/test after the demo", costs[1], self.old.commit, costs[0], 0.6, "wall")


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
    parser.add_argument("--baseline", default="baba65ff", metavar="COMMIT")
    parser.add_argument(
        "--public-charts",
        type=path,
        metavar="SNAPSHOT",
        help="a snapshot of a cluster of public charts",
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
        new, old = (
            Release.install(revision, options.keep or folder)
            for revision in ("HEAD", options.baseline)
        )
        benchmark = Benchmark(new, old, options, folder, cleanup)
        print(f"{new.commit}, compared with {old.commit}")
        for line in options.lines or LINES:
            try:
                getattr(benchmark, line.replace("-", "_"))()
            except Missing as reason:
                print(f"{line}: incomplete: {reason}")


if __name__ == "__main__":
    main()

"""The time of `k8sha chart` against that of Helm's five steps alone, on one running local cluster.

    python -m benchmarks.chart OLD NEW [--values FILE] [--rounds 3]

Helm alone does not wait for any pod here, because its --wait would never end for a claim or a load balancer.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import sys
import tempfile
from functools import partial
from pathlib import Path

from pytest_k8sha.cli.charts.chart import DEFAULT_CLUSTER
from pytest_k8sha.clusters.providers.local.egress import _EGRESS
from pytest_k8sha.core.clock import Deadline
from pytest_k8sha.core.runtime import processes

K8SHA = [sys.executable, "-m", "pytest_k8sha.cli"]


def seconds(commands: list[list[str | Path]], env: dict[str, str]) -> float:
    clock = Deadline(0)
    for command in commands:
        processes.run(command, env=env, timeout=900)
    return clock.spent


def isolated_cluster(folder: Path) -> str:
    """Returns a cluster whose API server cannot call the webhooks and APIs that Helm alone installs."""
    egress = folder / "egress.json"
    egress.write_text(json.dumps(_EGRESS))
    webhooks = "admission-off=MutatingAdmissionWebhook+ValidatingAdmissionWebhook"
    return f"{DEFAULT_CLUSTER},{webhooks},apiserver-args=egress-selector-config-file={egress}"


def helm_steps(old: Path, new: Path, values: Path, namespace: str) -> list[list[str | Path]]:
    helm = ["helm", f"--namespace={namespace}"]
    upgrade = [*helm, "upgrade", "alone", new, "--values", values]
    return [
        [*helm, "install", "alone", old, "--values", values, "--create-namespace"],
        upgrade,
        upgrade,
        [*helm, "rollback", "alone", "1"],
        [*helm, "uninstall", "alone"],
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path)
    parser.add_argument("new", type=Path)
    parser.add_argument("--values", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "values.yaml").write_text("{}")
        values = options.values or folder / "values.yaml"
        cluster = f"--cluster={isolated_cluster(folder)}"
        env = {
            **os.environ,
            "K8SHA_STATE": name,
            "KUBECONFIG": f"{name}/fleets/charts/kubeconfig",
            "KUBECACHEDIR": f"{name}/cache",
        }
        timed = partial(seconds, env=env)
        chart = [*K8SHA, "chart", options.new, "--from", options.old, "--values", values]

        ratios = []
        try:
            timed([[*K8SHA, "up", cluster]])
            for number in range(options.rounds):
                ours = timed([[*chart, cluster, "--out", folder / "out"]])
                alone = timed(helm_steps(options.old, options.new, values, f"round-{number}"))
                print(f"k8sha chart {ours:.1f} s, Helm alone {alone:.1f} s")
                ratios.append(ours / alone)
        finally:
            timed([[*K8SHA, "down", "--all"]])

    print(f"median ratio {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()

"""A team's first test, side by side with pytest-kubernetes 0.9, on one kind node.

    pip install pytest-kubernetes==0.9.0
    python -m benchmarks.first_test [--rounds 3] [--kubernetes 1.34]

Needs kind and kubectl on PATH. Times are those of the whole pytest process, with the deletion of its cluster. The image
of the example shop and the node image are in the engine before. The plugins take turns.
"""

from __future__ import annotations

import argparse
import importlib.util
import os
import re
import socket
import sys
import tempfile
from pathlib import Path
from statistics import median

from pytest_k8sha.clusters.kube.timestamps import seconds_of
from pytest_k8sha.core import clock, processes
from pytest_k8sha.core.model import nonce
from pytest_k8sha.systems.kind import node_image
from pytest_k8sha.systems.kind.engine import Engine
from tests.child import LIGHT
from tests.kind.example_project import copy_shop
from tests.kind.kind_clusters import Images

TESTS = """
import os, urllib.request, pytest

def test_ours(cluster, apply):
    apply("k8s/")
    cluster.wait("deployment/shop")
    with cluster.forward("service/shop") as url:
        assert b"Tea" in urllib.request.urlopen(url).read()

def test_theirs(k8s):
    k8s.create()
    k8s.load_image("shop:dev")
    k8s.apply("k8s/")
    k8s.wait("deployment/shop", "condition=Available")
    with k8s.port_forwarding("service/shop", int(os.environ["PORT"]), 80):
        assert b"Tea" in urllib.request.urlopen("http://127.0.0.1:" + os.environ["PORT"]).read()

def test_no_image(cluster, apply):
    spec = {"containers": [{"name": "shop", "image": "shop:absent", "imagePullPolicy": "Never"}]}
    apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"}, "spec": spec})
    try:
        cluster.wait("pod/shop")
    finally:
        print("kubelet knew:", *[e["firstTimestamp"] for e in cluster.events() if e["reason"] == "ErrImageNeverPull"])
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--kubernetes", default="1.34")
    arguments = parser.parse_args()
    if not importlib.util.find_spec("pytest_kubernetes"):
        sys.exit("pip install pytest-kubernetes==0.9.0")
    engine = Engine.find()
    image = node_image.for_version(engine, arguments.kubernetes)
    if not engine.has_image(image):
        sys.exit(f"{engine.name} pull {image}")
    with tempfile.TemporaryDirectory() as temporary:
        shop = Path(temporary, "shop")
        copy_shop(shop, engine, Images.of(engine))
        engine.build("shop:dev", shop, timeout=300)
        (shop / "test_first.py").write_text(TESTS)
        manifest = shop / "k8s" / "shop.yaml"  # the nodes of pytest-kubernetes have no zones
        manifest.write_text(manifest.read_text().replace("DoNotSchedule", "ScheduleAnyway"))
        compare(shop, image, arguments.rounds)


def compare(shop: Path, image: str, rounds: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        env = {**os.environ, "PORT": str(free.getsockname()[1])}
    env |= {"K8SHA_STATE": str(shop / "state"), "KUBECONFIG": str(shop / "kubeconfig")}

    def pytest(test: str, *options: str, code: int = 0) -> tuple[float, str]:
        began = clock.now()
        argv = [sys.executable, "-m", "pytest", *LIGHT, f"test_first.py::{test}", *options]
        done = processes.run(argv, env=env, cwd=shop, timeout=900, check=False)
        assert done.code == code, done.stdout + done.stderr
        return clock.now() - began, done.stdout

    cluster = f"--k8sha-cluster=dev=kind,nodes=1,image={image}"
    peer = ("--k8s-provider=kind", f"--k8s-version={image.partition(':v')[2]}", f"--k8s-cluster-name={nonce('peer')}")
    pairs = [(pytest("test_ours", cluster)[0], pytest("test_theirs", *peer)[0]) for _ in range(rounds)]
    ours, theirs = map(median, zip(*pairs, strict=True))
    print(
        f"from nothing to green: {ours:.1f} s, pytest-kubernetes {theirs:.1f} s, ratio {ours / theirs:.2f} (target 1)"
    )
    try:
        pytest("test_ours", cluster, "--k8sha-keep=always")
        print(f"on a kept cluster: {median(pytest('test_ours', cluster)[0] for _ in range(3)):.1f} s (target 5)")
        _, output = pytest("test_no_image", cluster, code=1)
        late = clock.epoch() - seconds_of(re.findall(r"(?m)^kubelet knew: (\S+)", output)[0])
        print(f"a missing image: pytest has ended at most {late:.1f} s after the kubelet's event (target 5)")
    finally:
        processes.run([sys.executable, "-m", "pytest_k8sha.cli", "down", "--all"], env=env, timeout=300)


if __name__ == "__main__":
    main()

"""A user's tests of network faults, checked with UDP packets of their own. tests/kind/network/ runs them.

The pods share the clock of this machine, so a packet can carry the time at which it was sent.
"""

import json
import os
import threading
from functools import partial
from pathlib import Path
from statistics import median
from uuid import uuid4

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh import effects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from pytest_k8sha.extension import eventually

pytestmark = pytest.mark.k8sha_impact("disrupt")

MEMBERS = "statefulset/member"

RECEIVER = """
import contextlib, socket, threading, time
def discard():
    server = socket.create_server(("", 7000))
    while True:
        with contextlib.suppress(OSError), server.accept()[0] as client:
            print("accepted", flush=True)
            while client.recv(1 << 20):
                pass
threading.Thread(target=discard).start()
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
udp.bind(("", 7000))
with open("/tmp/packets", "w", buffering=1) as log:
    while True:
        batch, number, sent = udp.recv(100).decode().split()
        print(batch, number, time.time() - float(sent), file=log)
"""
SENDER = """
import contextlib, socket, sys, time
batch, host, port, count = sys.argv[1:]
udp = socket.socket(type=socket.SOCK_DGRAM)
for number in range(int(count)):
    with contextlib.suppress(PermissionError):
        udp.sendto(f"{batch} {number} {time.time()}".encode(), (host, int(port)))
    time.sleep(0.001)
time.sleep(0.7)
"""
UPLOAD = """
import socket, sys, time
began = time.time()
with socket.create_connection((sys.argv[1], 7000)) as client:
    client.sendall(bytes(20 << 20))
    client.shutdown(socket.SHUT_WR)
    client.recv(1)
print(time.time() - began)
"""


def manifests(replicas):
    container = {
        "name": "member",
        "image": os.environ["K8SHA_PROXY_IMAGE"],
        "imagePullPolicy": "IfNotPresent",
        "command": ["python3", "-c", RECEIVER],
        "ports": [{"containerPort": 7000}],
    }
    labels = {"app": "member"}
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": labels},
    }
    pod = {
        "containers": [container],
        "terminationGracePeriodSeconds": 1,
        "topologySpreadConstraints": [spread],
    }
    members = {
        "replicas": replicas,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    first = {
        "type": "NodePort",
        "selector": {"statefulset.kubernetes.io/pod-name": "member-0"},
        "ports": [{"port": 7000, "protocol": "UDP"}],
    }
    return [
        {
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {"name": "member"},
            "spec": members,
        },
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "first"}, "spec": first},
    ]


@pytest.fixture(scope="module")
def app(cluster):
    bound = cluster.in_namespace()
    bound.apply(manifests(3))
    bound.wait(MEMBERS)
    return bound


def ip_of(app, member):
    return app.get(f"pod/member-{member}")["status"]["podIP"]


def send(app, sender, receiver, count=20, *, to=None, remote=None):
    """Returns the seconds that each packet took, by its number, in the order of their arrival."""
    batch = uuid4().hex
    host, port = to or (ip_of(app, receiver), 7000)
    command = ["python3", "-c", SENDER, batch, host, str(port), str(count)]
    assert app.execute(f"pod/member-{sender}", command, timeout=90)

    log = (remote or app).execute(f"pod/member-{receiver}", "cat /tmp/packets").stdout
    rows = [line.split() for line in log.splitlines() if line.startswith(batch)]
    return {int(number): float(seconds) for _, number, seconds in rows}


def delay(app, sender, receiver, **options):
    """Returns the delay from one member to another, in tenths of a second."""
    return round(10 * median(send(app, sender, receiver, **options).values()))


def report(**figures):
    print("measured:", json.dumps(figures))  # noqa: T201


def test_a_delay_is_exact_and_keeps_the_order_and_the_throughput(app):
    with app.delayed(MEMBERS, "100ms") as names:
        packets = send(app, 0, 1, 1000)
        upload = app.execute("pod/member-0", ["python3", "-c", UPLOAD, ip_of(app, 1)], timeout=90)

    times = sorted(packets.values())
    report(least=times[0], median=median(times), p99=times[-10], upload=float(upload.stdout))
    assert len(names) == 3
    assert list(packets) == list(range(1000))
    assert 0.1 <= times[0] <= median(times) <= 0.11
    assert float(upload.stdout) < 20
    assert delay(app, 0, 1) == 0
    # Of more than a hundred handshakes, a busy machine may complete a few.
    assert app.logs("pod/member-1").count("accepted") < 10


def test_the_share_of_lost_packets_is_exact(app):
    # Each packet is dropped at random. Of only 1,000, the share would be off by two points in one run of nine.
    with app.packets_lost(MEMBERS, "20%"):
        arrived = send(app, 0, 1, 5000)

    lost = 1 - len(arrived) / 5000
    report(lost=lost, of_the_first_thousand=1 - sum(number < 1000 for number in arrived) / 1000)
    assert lost == pytest.approx(0.2, abs=0.02)


def test_a_partition_needs_no_image_and_has_a_direction(app, monkeypatch):
    monkeypatch.setenv("K8SHA_PROXY_IMAGE", "localhost/missing:1")
    with app.partitioned(MEMBERS, members=["member-0"], direction="egress"):
        assert not send(app, 0, 1)
        assert send(app, 1, 0)

        with app.partitioned("pod/member-2", peer="pod/member-1", direction="ingress"):
            assert not send(app, 1, 2)
            assert send(app, 2, 1)

        assert send(app, 1, 2)
    assert send(app, 0, 1)


def test_nested_faults_add_up_and_each_undoes_only_itself(app):
    service = (app.get("service/first")["spec"]["clusterIP"], 7000)
    with app.delayed(MEMBERS, "100ms"):
        with app.delayed(MEMBERS, "200ms", members=["member-1"], direction="egress"):
            assert delay(app, 1, 0, to=service) == 3
            assert delay(app, 0, 1) == 1

            with app.packets_lost(MEMBERS, "30%", members=["member-0"], direction="ingress"):
                assert len(send(app, 1, 0, 1000)) == pytest.approx(700, abs=70)

        with app.partitioned(MEMBERS, members=["member-0"]):
            assert not send(app, 1, 0)
        assert delay(app, 1, 0) == 1


def replace(app, member):
    app.delete_pods(MEMBERS, members=[f"member-{member}"])
    app.wait(MEMBERS)


def test_a_delay_follows_a_replaced_pod(app):
    with app.delayed(MEMBERS, "100ms"):
        replace(app, 0)
        eventually(lambda: (delay(app, 0, 1), delay(app, 1, 0)) == (1, 1), timeout=10)


def test_a_partition_follows_replaced_pods_on_both_sides(app):
    with app.partitioned(MEMBERS, members=["member-0"]):
        replace(app, 0)
        replace(app, 1)
        eventually(lambda: not send(app, 0, 1) and not send(app, 1, 0), timeout=10)
        assert send(app, 1, 2)
    assert send(app, 0, 1)


def test_faults_between_zones(app):
    # A partition from the control plane would also end `execute`, so this needs members on two workers.
    zones = {}
    for member in range(3):
        node = app.get(f"pod/member-{member}")["spec"]["nodeName"]
        labels = app.get(f"node/{node}")["metadata"]["labels"]
        if "node-role.kubernetes.io/control-plane" not in labels:
            zones[f"zone/{labels['topology.kubernetes.io/zone']}"] = member
    (near_zone, near), (far_zone, far) = zones.items()

    with app.partitioned(near_zone, peer=far_zone, direction="egress"):
        assert not send(app, near, far)
        assert send(app, far, near)

    with app.delayed(near_zone, "100ms"):
        assert (delay(app, near, far), delay(app, far, near)) == (1, 1)


@pytest.mark.parametrize("action", ["delay", "loss", "partition"])
def test_the_meters_of_chaos_mesh_files_see_the_same_fault(app, action):
    """Chaos Mesh cannot inject two of them without netem, so the built-in faults take its place."""
    spec = {"action": action, "delay": {"latency": "100ms"}, "loss": {"loss": "20"}, "target": {}}
    near, far = (app.get(f"pod/member-{member}") for member in (0, 1))
    meter = effects.meter(app, EmbeddedExperiment("NetworkChaos", spec), [near], far=[far])
    inject = {
        "delay": partial(app.delayed, latency="100ms"),
        "loss": partial(app.packets_lost, share="20%"),
        "partition": app.partitioned,
    }[action]

    meter.before()
    with inject("pod/member-0", peer="pod/member-1", direction="egress"):
        assert meter.look().holds is True
    assert meter.look().holds is False
    meter.stop()


def test_faults_between_clusters(fleet):
    east, west = fleet["east"], fleet["west"]
    for cluster in (east, west):
        cluster.apply(manifests(1))

    def across(sender, receiver):
        receiver.wait(MEMBERS)
        node_port = receiver.get("service/first")["spec"]["ports"][0]["nodePort"]
        node = receiver.get("pod/member-0")["status"]["hostIP"]
        return send(sender, 0, 0, to=(node, node_port), remote=receiver)

    eventually(lambda: across(east, west) and across(west, east), timeout=90)
    with east.partitioned(peer=west):
        assert not across(east, west)
        assert not across(west, east)

    with east.delayed(east, "100ms", peer=west, direction="egress"):
        assert median(across(east, west).values()) == pytest.approx(0.1, rel=0.3)
        assert median(across(west, east).values()) < 0.05


def test_the_run_is_killed(app):
    with app.delayed(MEMBERS, "100ms"), app.partitioned(MEMBERS):
        Path("held").touch()
        threading.Event().wait(300)

"""Each kind of fault on a real Chaos Mesh: what its webhooks admit, and the effect that is measured at the target."""

from __future__ import annotations

import errno
import json
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.errors import ApiError, Inconclusive, K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.experiments.faults.chaos_mesh.engine import ChaosMesh
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.engine import Observation, Plan
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest as as_order
from pytest_k8sha.lint.chaos.chaos_mesh import schemas
from pytest_k8sha.lint.chaos.chaos_mesh.schemas import Shape
from tests.chaos_linting import lint_object
from tests.kind.chaos_mesh import mesh_daemon
from tests.kind.chaos_mesh.mesh_rig import Stage, chaos

FIXTURES = bundled("fixtures", "chaos")

NSEXEC = "libnsenter.so"
"""Comes with Chaos Mesh's own nsexec. A script that calls nsenter does not forward the signal that ends a stressor."""

HTTP_PROXY = ("tproxy", NSEXEC, "arp", "the kernel's TPROXY target")
FUSE = ("toda", NSEXEC, "the kernel's FUSE")
HTTP_REQUEST = {"target": "Request", "port": 8080, "method": "GET", "path": "/hostname"}
FILES = {"volumePath": "/data", "path": "/data/**/*", "percent": 100, "containerNames": ["shell"]}
SLOWER = r"(\d+) ms, (\d+) ms before the fault"


def inject(
    stage: Stage, kind: str, spec: dict[str, Any], needs: Sequence[str], **terms: str
) -> str:
    """Runs a fault on the workload ``one``, and returns the measured effect. Fails unless the effect appears with the
    fault and ends with it. Skips the test if the machine or the daemon lacks one of ``needs``."""
    missing = mesh_daemon.missing(stage.cluster, *needs)
    if missing:
        pytest.skip(
            f"{kind} cannot be injected without {', '.join(missing)} (helper programs are taken from PATH)"
        )
    manifest = chaos(kind, stage.space, "one", spec, blastRadius="100%", proveWithin="90s", **terms)
    bounded = MeshObject.of(as_order(manifest)).bounded().object
    assert [finding for finding in lint_object(bounded) if finding.severity == "error"] == []
    try:
        report = stage.experiment(manifest).run()
    except K8shaError as error:
        pytest.fail(f"{kind} had no verified effect: {error}")
    print(f"{kind} {spec.get('action', '')}: {report.effect[-200:]}")  # noqa: T201
    assert "no longer in effect" in report.phase("steady after").said
    stage.nothing_is_left()
    return report.effect


def increase(pattern: str, effect: str) -> float:
    """Returns the difference between the two numbers that the pattern captures."""
    match = re.search(pattern, effect)
    assert match, effect
    return float(match[1]) - float(match[2])


def test_cpu_stress_raises_the_pods_usage(stage: Stage) -> None:
    effect = inject(
        stage,
        "StressChaos",
        {"stressors": {"cpu": {"workers": 1, "load": 50}}},
        ["stress-ng", NSEXEC],
    )
    assert increase(r"([\d.]+) cores, ([\d.]+) before", effect) >= 0.09


def test_memory_stress_raises_the_pods_usage(stage: Stage) -> None:
    effect = inject(
        stage,
        "StressChaos",
        {"stressors": {"memory": {"workers": 1, "size": "200MB"}}},
        ["memStress", NSEXEC],
    )
    assert 95 <= increase(r"([\d.]+) MiB, ([\d.]+) before", effect) <= 250


def test_a_time_offset_moves_the_servers_clock(stage: Stage) -> None:
    effect = inject(
        stage,
        "TimeChaos",
        {"timeOffset": "-1h"},
        ["a chaos-daemon that embeds fake_clock_gettime.o"],
    )
    assert float(effect.partition("moved by ")[2].removesuffix(" s")) == pytest.approx(
        -3600, abs=15
    )


def test_io_latency_slows_a_read(stage: Stage) -> None:
    read = stage.measure("one", "cat", "/data/file", container="shell", effect="slower", by="1s")
    spec = {"action": "latency", "delay": "2s", "methods": ["open"], **FILES}
    assert increase(SLOWER, inject(stage, "IOChaos", spec, FUSE, measure=read)) >= 1000


def test_an_io_fault_fails_a_read(stage: Stage) -> None:
    read = stage.measure("one", "cat", "/data/file", container="shell")
    effect = inject(
        stage, "IOChaos", {"action": "fault", "errno": errno.EIO, **FILES}, FUSE, measure=read
    )
    assert re.search("Input/output error|I/O error", effect)


def test_a_dns_error_fails_only_the_matching_name(stage: Stage) -> None:
    """The command fails only if the other name still resolves, so an unreachable DNS server is not an effect."""
    name, other = (f"{service}.{stage.space}.svc.cluster.local." for service in ("web", "one"))
    script = f"getent hosts {other} || exit 0; getent hosts {name}"
    lookup = stage.measure("one", "sh", "-c", script, container="shell")
    spec = {"action": "error", "patterns": ["web.*"], "containerNames": ["shell"]}
    assert "exit code 2" in inject(
        stage, "DNSChaos", spec, [mesh_daemon.DNS_SERVER], measure=lookup
    )


def test_an_http_abort_closes_the_connection(stage: Stage) -> None:
    """A proxy that drops every packet would cause a timeout instead."""
    assert re.search(
        "EOF|reset", inject(stage, "HTTPChaos", {**HTTP_REQUEST, "abort": True}, HTTP_PROXY)
    )


def test_an_http_delay_slows_the_response(stage: Stage) -> None:
    assert (
        increase(SLOWER, inject(stage, "HTTPChaos", {**HTTP_REQUEST, "delay": "2s"}, HTTP_PROXY))
        >= 1000
    )


def test_an_http_replacement_changes_the_response(stage: Stage) -> None:
    spec = {**HTTP_REQUEST, "target": "Response", "replace": {"code": 418}}
    assert "'418', was 'one-" in inject(stage, "HTTPChaos", spec, HTTP_PROXY)


def test_a_bandwidth_limit_slows_a_download(stage: Stage) -> None:
    # 3 s at 2 kB/s.
    url = f"http://{stage.pods('one')[0]['status']['podIP']}:8080/echo?msg={'x' * 6000}"
    download = stage.measure(
        "web", "curl", "-s", "-o", "/dev/null", url, container="shell", effect="slower", by="1s"
    )
    spec = {"action": "bandwidth", "bandwidth": {"rate": "2kbps", "limit": 20000, "buffer": 1600}}
    assert (
        increase(
            SLOWER,
            inject(stage, "NetworkChaos", spec, ["the kernel's TBF queue"], measure=download),
        )
        >= 1000
    )


def test_a_network_delay_slows_the_response(stage: Stage) -> None:
    spec = {"action": "delay", "delay": {"latency": "400ms"}}
    assert (
        increase(SLOWER, inject(stage, "NetworkChaos", spec, ["the kernel's netem queue"])) >= 200
    )


@pytest.mark.parametrize(
    "fault",
    [
        {"action": "delay", "delay": {"latency": "100ms"}},
        {"action": "loss", "loss": {"loss": "20"}},
    ],
    ids=["delay", "loss"],
)
def test_a_fault_towards_a_target_is_measured_or_netem_is_named(
    stage, fault, proxy_image, monkeypatch
):
    monkeypatch.setenv("K8SHA_PROXY_IMAGE", proxy_image)
    selector = {"namespaces": [stage.space], "labelSelectors": {"app": "web"}}
    spec = {**fault, "direction": "to", "target": {"mode": "all", "selector": selector}}
    if not mesh_daemon.missing(stage.cluster, "the kernel's netem queue"):
        assert "before the fault" in inject(stage, "NetworkChaos", spec, [])
        return

    manifest = chaos(
        "NetworkChaos", stage.space, "one", spec, blastRadius="100%", proveWithin="10s"
    )
    with pytest.raises(Inconclusive, match="netem"):
        stage.experiment(manifest).run()
    stage.nothing_is_left()


NEVER_INJECTED: dict[str, dict[str, Any]] = {
    "IOChaos": {"action": "latency", "volumePath": "/missing", "delay": "1s", "percent": 100},
    "KernelChaos": {
        "failKernRequest": {"failtype": 0, "callchain": [{"funcname": "__x64_sys_mount"}]}
    },
    "BlockChaos": {"action": "delay", "delay": {"latency": "1s"}, "volumeName": "missing"},
    "JVMChaos": {"action": "gc", "port": 9277},
}
"""These fail on every machine: the pod has no such volume and no JVM, and the chart's bpfki is not installed."""


class AlwaysPresent:
    """A meter that reports an effect, as it would if something else had broken the target."""

    def before(self) -> None: ...

    def look(self) -> Observation:
        return Observation(holds=True, seen="an unrelated failure")


def test_an_admitted_fault_that_is_never_injected_is_reported_as_not_injected(stage: Stage) -> None:
    """The observation quotes the controller's error, whatever the meter says, and the object can still be removed."""
    stage.fresh()
    running: dict[str, tuple[ChaosMesh, Plan]] = {}

    def observe() -> dict[str, Observation]:
        return {kind: engine.observe(plan) for kind, (engine, plan) in running.items()}

    def has_errors(observations: dict[str, Observation]) -> bool:
        return all(
            re.search("the controller says|selected: Failed to", each.seen)
            for each in observations.values()
        )

    try:
        for kind, spec in NEVER_INJECTED.items():
            manifest = chaos(
                kind, stage.space, "one", {**spec, "duration": "120s"}, blastRadius="100%"
            )
            assert [
                finding for finding in lint_object(manifest) if finding.severity == "error"
            ] == [], kind
            order, engine = as_order(manifest), ChaosMesh(stage.cluster, meter=AlwaysPresent())
            running[kind] = (engine, Plan(order, engine.resolve(order).targets))
            engine.inject(running[kind][1])
        observations = eventually(
            observe, what="the controller reports each error", timeout=60, accept=has_errors
        )
        for kind, observation in observations.items():
            print(f"{kind}: {observation.seen}")  # noqa: T201
            assert (observation.holds, observation.seen.partition(":")[0]) == (
                False,
                "not injected",
            )
    finally:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda pair: pair[0].recover(pair[1]), running.values()))
    stage.nothing_is_left()


def test_the_server_takes_what_the_linter_lets_pass(stage: Stage, tmp_path: Path) -> None:
    """The real server and its webhooks admit the experiments in the form of 2.x, and refuse each in that of 1.x, as the
    linter does; every field that the linter knows is one of the server's own."""

    def sent(folder: str) -> dict[str, str]:
        found = {}
        for path in sorted((FIXTURES / folder).glob("*.yaml")):
            body = yaml.safe_load(path.read_text())
            body["metadata"]["namespace"] = stage.space
            try:
                stage.cluster.resource(API_VERSION, body["kind"]).create(
                    body, stage.space, dry_run=True
                )
                found[path.stem] = "admitted"
            except (ApiError, K8shaError, NotEvaluated) as error:
                found[path.stem] = str(error)
        return found

    new, old = sent("fixed"), sent("handbook-1.x")
    assert (len(new), len(old)) == (8, 8)
    assert set(new.values()) == {"admitted"}
    refused = ("unknown field", "does not offer")  # IOChaos was IoChaos
    assert [
        f"{name}: {said}" for name, said in old.items() if not any(word in said for word in refused)
    ] == []
    for crd in stage.cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").list():
        (tmp_path / f"{crd['metadata']['name']}.json").write_text(json.dumps(crd))
    theirs, ours = schemas.from_folder(tmp_path), schemas.bundled()
    assert [
        f"{kind}{path}"
        for kind in ours.kinds
        for path in unknown(ours.kinds[kind], theirs.kinds[kind])
    ] == []


def unknown(ours: Shape, theirs: Shape, path: str = "") -> list[str]:
    """The fields of a shape that the other one does not have, six steps deep: a Workflow holds itself."""
    if ours.items is not None and theirs.items is not None:
        return unknown(ours.items, theirs.items, f"{path}[]")
    if path.count(".") > 6 or theirs.open:
        return []
    missing = [f"{path}.{name}" for name in ours.fields if name not in theirs.fields]
    both = [name for name in ours.fields if name in theirs.fields]
    return missing + [
        one for n in both for one in unknown(ours.fields[n], theirs.fields[n], f"{path}.{n}")
    ]


def test_a_check_of_status_is_no_fault(stage: Stage) -> None:
    """A StatusCheck is linted, admitted and deleted; as an experiment it is refused, since it acts on nobody."""
    http = {"url": "http://127.0.0.1:1/", "criteria": {"statusCode": "200"}}
    manifest = {
        "apiVersion": API_VERSION,
        "kind": "StatusCheck",
        "metadata": {"name": "check", "namespace": stage.space},
        "spec": {"mode": "Continuous", "type": "HTTP", "intervalSeconds": 1, "http": http},
    }
    assert [f for f in lint_object(manifest) if f.severity == "error"] == []
    checks = stage.cluster.resource(API_VERSION, "StatusCheck")
    checks.create(manifest, stage.space)
    checks.delete("check", stage.space)
    assert eventually(lambda: checks.find("check", stage.space) is None, what="it is gone")
    with pytest.raises(UsageError, match="acts on no pod"):
        MeshObject.of(as_order(manifest))

"""No output of the real commands has a canary from the free text of a cluster or manifest.

The cluster has the workloads of the availability mutants, each in its own namespace, and two tenants.
"""

from __future__ import annotations

import copy
import shutil
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results import load
from pytest_k8sha.results.formats import pdf
from tests.beside import served
from tests.canaries import ROOT, Canaries, filled, read
from tests.integration.setups.conftest import lab  # noqa: F401 - a fixture
from tests.mutants.setups import moved, mutated, touched

CONTROL = "zq999999jx"
"""The name of a workload with failed findings. Names may appear, so each output must have it."""
WORKLOADS = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: CONTROL, namespace: default}
spec:
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      containers:
      - name: store
        image: registry.example.com/store:1
        command: [store, --listen]
        ports: [{containerPort: 7379}]
        readinessProbe: {exec: {command: [store-cli, -a]}}
        livenessProbe: {exec: {command: [store-cli, -a]}}
        lifecycle: {preStop: {exec: {command: [store-cli, shutdown]}}}
      - name: exporter
        image: registry.example.com/exporter:1
        ports: [{containerPort: 80}]
        readinessProbe: {httpGet: {port: 80}}
        livenessProbe: {httpGet: {port: 80}}
        lifecycle: {preStop: {httpGet: {port: 80}}}
---
apiVersion: v1
kind: Service
metadata: {name: store, namespace: default}
spec: {selector: {app: store}, ports: [{name: store, port: 7379}, {name: web, port: 80}]}
""".replace("CONTROL", CONTROL)
TENANTS = ("north", "south")


def definition(canaries):
    fields = {
        "password": {
            "type": "string",
            "minLength": 6,
            "maxLength": 12,
            "default": canaries.new("CRD default"),
        },
        "token": {
            "type": "string",
            "enum": [canaries.new("CRD enum")],
            "example": canaries.new("CRD example"),
        },
    }
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"kind": "Store", "plural": "stores"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "stores.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": names,
            "versions": [version],
        },
    }


def mutant_objects():
    """The mutants that change only the objects of the good workloads, and whose findings have a fix."""
    for name, mutant in mutants.load([ROOT / "fixtures/mutants/availability"]).items():
        is_namespaced = all(obj["metadata"].get("namespace") == "shop" for obj in mutant.overlay)
        if (
            mutant.base == "good"
            and mutant.fix
            and mutant.patch
            and is_namespaced
            and not mutant.cluster
        ):
            yield from (
                moved(obj, name.partition("/")[2]) for obj in touched(mutant, mutated(mutant))
            )


def tenant_objects():
    for tenant in TENANTS:
        yield from filled(read(ROOT / "fixtures/tenants/handbook"), tenant=tenant)


@pytest.fixture(scope="module")
def receiver():
    """A server on the loopback interface, with the body of the last request for the first segment of each path."""
    bodies = {}

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            bodies[self.path.split("/")[1]] = self.rfile.read(
                int(self.headers["Content-Length"])
            ).decode()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b'{"errcode": 0, "ok": true}')

        do_PUT = do_POST  # noqa: N815

        def log_message(self, *_):
            pass

    with served(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
        yield f"http://127.0.0.1:{server.server_port}", bodies


@pytest.fixture(scope="module")
def canaries():
    return Canaries()


@pytest.fixture(scope="module")
def outputs(lab, canaries, receiver):  # noqa: F811
    """Runs the commands, and returns what they printed, wrote and sent, by name."""
    work, printed = lab.home.work, {}
    own = canaries.plant(list(yaml.safe_load_all(WORKLOADS)))
    objects = [*canaries.plant([*mutant_objects(), *tenant_objects()]), *own, definition(canaries)]
    lab.cluster.apply(copy.deepcopy(objects))
    inputs = lab.home.base / "inputs"
    inputs.mkdir()
    (inputs / "all.yaml").write_text(yaml.safe_dump_all(objects))
    developers = {
        name: {"developer": {"user": "dev", "groups": [f"{name}:developers"]}} for name in TENANTS
    }
    tenants = [
        {"name": name, "namespaces": [name], "personas": developers[name]} for name in TENANTS
    ]
    (inputs / "tenants.yaml").write_text(yaml.safe_dump({"tenants": tenants}))
    (inputs / "base.yaml").write_text(yaml.safe_dump_all(own))
    change = [*canaries.plant(own), definition(canaries)]
    # The API server's rejection quotes the object.
    change[0]["spec"]["selector"] = {"matchLabels": {"app": "other"}}
    (inputs / "change.yaml").write_text(yaml.safe_dump_all(change))

    def k8sha(name, *arguments, codes=(0, 1)):
        done = lab.home.run(*arguments, KUBECONFIG=str(lab.kubeconfig), timeout=300)
        assert done.code in codes, done.stdout + done.stderr
        printed[name] = done.stdout + done.stderr

    cluster, (url, received) = ("--cluster", "x=context:lab"), receiver
    for form in ("text", "json", "sarif"):
        k8sha(f"lint {form}", "lint", inputs / "all.yaml", "--format", form)
    files = ("--out", "run", "--sarif", "run/findings.sarif", "--junit", "run/junit.xml")
    with_tenants = ("--cluster", f"x=context:lab,tenants=existing:{inputs / 'tenants.yaml'}")
    k8sha("run", "run", "availability", "tenancy", *with_tenants, *files, "--details", "--verbose")
    k8sha("report json", "report", "run", "--out", "report", "--json")
    k8sha("summary", "summary", "run/junit.xml")
    k8sha("fix", "fix", "--suggestions", "--record", "run")
    k8sha("fix json", "fix", "--record", "run", "--json", "--out", "fixes")
    notify = [
        f"--notify={kind}{url}/{kind[:-1] or 'webhook'}"
        for kind in ("", "slack+", "dingtalk+", "wecom+")
    ]
    checks = ("AVL-PRB-002", "AVL-WRK-003", "AVL-CFG-001", "AVL-RUN-001", "--namespace", "default")
    k8sha("nightly", "nightly", *checks, *cluster, "--records", "nights", "--push", url, *notify)
    k8sha("snapshot", "snapshot", *cluster, "snapshot.jsonl")
    scenarios = (
        "--lose",
        "zone=local-a",
        "--change",
        inputs / "change.yaml",
        "--base",
        inputs / "base.yaml",
    )
    k8sha("whatif", "whatif", *cluster, *scenarios, "--out", "whatif", "--details")
    written = {
        str(path.relative_to(work)): path.read_text() for path in work.rglob("*") if path.is_file()
    }
    return printed | written | {f"received {name}": body for name, body in received.items()}


def test_no_output_has_a_canary(outputs, canaries):
    leaks = {name: canaries.leaks(text.replace(CONTROL, "")) for name, text in outputs.items()}
    assert {name: found for name, found in leaks.items() if found} == {}


def test_the_search_would_find_one(lab, outputs):  # noqa: F811
    """The positive control: the outputs name the workload whose probes have canaries, and the rules did fire."""
    expected = {
        *("lint text", "lint json", "lint sarif", "run", "report json", "summary", "fix", "fix json"),
        *("nightly", "whatif"),
        *("run/record.jsonl", "run/index.html", "run/findings.sarif", "run/junit.xml", "whatif/record.jsonl"),
        *("nights/baseline.json", "snapshot.jsonl"),
        *(f"received {name}" for name in ("webhook", "slack", "dingtalk", "wecom")),
    }  # fmt: skip
    assert {name for name in expected if CONTROL not in outputs[name]} == set()
    assert "k8sha_" in outputs["received metrics"]
    results = load([lab.home.work / name / "record.jsonl" for name in ("run", "whatif")]).results
    failed = {result.name for result in results if result.verdict == "failed"}
    assert failed >= {"AVL-PRB-002", "AVL-WRK-003", "AVL-CHG-001", "TEN-QUO-003"}
    assert [result.verdict for result in results if result.name == "AVL-WIF-004"] == ["passed"]


def test_the_pdf_has_no_canary(lab, outputs, canaries, tmp_path):  # noqa: F811
    try:
        pdf.browser()
    except ProgramUnavailable as error:
        pytest.skip(str(error))
    if not shutil.which("pdftotext"):
        pytest.skip("pdftotext, from poppler-utils, is not installed")
    (night,) = (lab.home.work / "nights" / "nights").iterdir()
    lab.home.run("report", night, "--out", tmp_path, "--pdf")
    text = processes.run(["pdftotext", tmp_path / "report.pdf", "-"], timeout=60).stdout
    assert CONTROL in text
    assert canaries.leaks(text.replace(CONTROL, "")) == {}

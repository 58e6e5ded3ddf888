"""Calls in the form of earlier releases give the right result, and are not merely accepted."""

import http.client
import json
import socketserver
import threading
import warnings
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from pytest_k8sha._compat import PACKAGE
from pytest_k8sha._compat.parameters import PARAMETERS
from tests.unit.compat.surface import resolve

# The mark below applies to the tests, and not to these imports.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from pytest_k8sha import _process
    from pytest_k8sha.errors import Inconclusive, ProgramUnavailable
    from pytest_k8sha.model import Verdict

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def earlier(path):
    return resolve(PACKAGE + path)


def test_a_renamed_parameter_has_both_names():
    """Giving both is an error, and both paths of the module give the same function."""
    plural = earlier("reports.words:plural")
    assert plural(2, one="pod") == plural(2, singular="pod") == plural(2, "pod") == "2 pods"
    with pytest.raises(TypeError):
        plural(2, one="pod", singular="node")
    assert earlier("reports.labels:plural") is plural
    assert "no such file" in str(earlier("kube.talk:Ended")("cat", 1, said="no such file"))


@pytest.mark.parametrize("module", PARAMETERS)
def test_each_entry_of_the_table_names_a_function(module):
    """An entry whose function is gone fails here, and not in a user's program."""
    assert resolve(PACKAGE + module).__name__ == PACKAGE + module


def test_renamed_members_do_what_they_did():
    """A property and a method."""
    pair = earlier("tenancy.access:Pair")
    assert pair("create", "authorization.k8s.io", "selfsubjectaccessreviews").everybodys
    assert not pair("get", "", "secrets").everybodys
    assert earlier("tenancy.network.table:Table")({}, {"cell": "result"}).saw("cell") == "result"


def test_a_timeline_is_built_from_its_fields():
    """By position and by name, although a record has other keys."""
    module = earlier("reports.timeline")
    fault = module.Fault("drain", 1.0, 2.0, None)
    window = module.Window((1.0, 1.1), (2.0, 2.1), lasted=(0.9, 1.1), failures=3, said="refused")
    demand = module.Demand("downtime < 2 s", "downtime", 2.0, "s", (0.9, 1.1), Verdict.PASSED, "")
    values = [
        "web",
        "http://web",
        20.0,
        1.0,
        "",
        9.0,
        180,
        {"ok": 177},
        {},
        "",
        (fault,),
        (window,),
        1,
        {},
        (demand,),
    ]
    values += [0.5, (0.01,), (0.02,), (3,), (0,), "web.samples", "abc"]
    timeline = module.Timeline(*values)
    earlier_fields = list(vars(timeline))[: len(values)]  # later fields are optional
    assert [getattr(timeline, name) for name in earlier_fields] == values
    names = [name.replace("objective", "demands") for name in earlier_fields]
    assert module.Timeline(**dict(zip(names, values, strict=True))) == timeline
    assert (fault.end, window.lasted, demand.value) == (2.0, (0.9, 1.1), (0.9, 1.1))


def test_a_row_has_its_verdicts_and_clusters():
    """They are given, or follow from the results."""
    html = earlier("reports.html")
    group = SimpleNamespace(results=[SimpleNamespace(verdict=Verdict.NOT_EVALUATED)])
    cells = [html.Cell(None, 0, ""), html.Cell(Verdict.NOT_EVALUATED, 1, "")]
    given, derived = (
        html.Row(group, "a", cells, "failed", clusters="0"),
        html.Row(group, "a", cells),
    )
    assert [(row.verdicts, row.clusters) for row in (given, derived)] == [
        ("failed", "0"),
        ("not-evaluated", "1"),
    ]


def test_policies_that_are_not_understood_leave_connections_undecided():
    """The rules that were passed in stay as they were."""
    rules = earlier("tenancy.network.rules:Rules")([])
    connections = earlier("tenancy.network.tenant_connections:TenantConnections")(
        [],
        rules,
        None,
        not_understood={
            "": ["CiliumClusterwideNetworkPolicy all"],
            "shop": ["CiliumNetworkPolicy web"],
        },
    )
    assert connections.undecided() == ["CiliumClusterwideNetworkPolicy all"]
    assert connections.not_understood["shop"] == ["CiliumNetworkPolicy web"]
    assert rules.unevaluated == []


class Etcd(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        body = json.dumps({"header": {"revision": "42"}}).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_a_gateway_uses_the_connection_or_the_socket_that_it_is_given():
    """Both earlier ways to create one reach the server."""
    gateway = earlier("recovery.etcd.gateway:Gateway")
    with serving(socketserver.TCPServer(("127.0.0.1", 0), Etcd)) as server:
        member = gateway(
            "first",
            lambda timeout: http.client.HTTPConnection(*server.server_address, timeout=timeout),
        )
        assert (member.name, member.revision) == ("first", 42)
    with (
        TemporaryDirectory() as folder,
        serving(socketserver.UnixStreamServer(f"{folder}/etcd", Etcd)),
    ):
        assert gateway.on(Path(folder, "etcd")).revision == 42


def test_one_program_is_built_at_its_path(tmp_path, monkeypatch):
    """The compiler is replaced. No temporary folder is left."""
    builder = earlier("providers.local.build:Builder")
    monkeypatch.setattr(builder, "_run", lambda *_: None)
    monkeypatch.setattr(builder, "_etcd", lambda *_: tmp_path)
    monkeypatch.setattr(
        builder,
        "_compile",
        lambda _, family, *rest: (rest[-1] / "etcdctl").write_text(family.version),
    )
    build = builder(Path("go"), tmp_path / "src", print).build
    build("etcdctl", "3.6.1", tmp_path / "bin/ctl")
    assert {path.name: path.read_text() for path in (tmp_path / "bin").iterdir()} == {
        "ctl": "3.6.1"
    }
    with pytest.raises(ProgramUnavailable):
        build("helm", "3.0.0", tmp_path / "bin/helm")


def test_a_session_needs_only_the_config(pytester):
    """It then uses the plugin's own provisioner."""
    config = pytester.parseconfigure()  # It adds filters that override the mark.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        session = earlier("plugin.session:Session")(config)
    assert session._provisioner is earlier("plugin.provision")


def test_scratch_finds_and_loads_a_dump(tmp_path):
    """The scripts run in a real shell, with stand-ins for PostgreSQL's programs."""
    scratch = earlier("backup.databases.scratch")
    (tmp_path / "home/data").mkdir(parents=True)
    (tmp_path / "dumps").mkdir()
    (tmp_path / "dumps/shop.sql").write_text("-- dump\nSELECT 1;\n")
    (tmp_path / "dumps/notes.sql").write_text("text")
    programs = 'initdb() { :; }; pg_ctl() { :; }; createdb() { :; }; psql() { echo "ERROR: $(tail -n 1)" >&2; }\n'

    def run(script, *arguments, timeout):
        script = script.replace(scratch.DUMPS, f"{tmp_path}/dumps")
        script = script.replace(earlier("backup.helper_pod:HOME"), f"{tmp_path}/home")
        return _process.run(
            ["sh", "-c", programs + script, "sh", *arguments], timeout=timeout, check=False
        )

    plan = SimpleNamespace(file="*.sql", database="shop", takes=60.0)
    pod = earlier("stateful.scratch:Scratch")(place=SimpleNamespace(run=run), plan=plan)
    assert pod.dump() == (pod.latest().path, 18) == (f"{tmp_path}/dumps/shop.sql", 18)
    assert pod.restore(f"{tmp_path}/dumps/shop.sql") == "ERROR: SELECT 1;"
    with pytest.raises(Inconclusive):
        pod.restore(f"{tmp_path}/dumps/notes.sql")


def test_the_lint_functions_still_report_what_relations_now_declare():
    def codes(function, version, kind, **fields):
        obj = {
            "apiVersion": version,
            "kind": kind,
            "metadata": {"name": "a", "namespace": "shop"},
            **fields,
        }
        scope = earlier("lint.stateful.pods:Scope")(lambda _, other: [obj] if other == kind else [])
        return {mistake.code for mistake in function(obj, scope)}

    route, gateway = (
        earlier(f"systems.istio.routes:{name}") for name in ("virtual_service", "gateway")
    )
    spec = {"http": [{"timeout": "1s", "retries": {"attempts": 2, "perTryTimeout": "2s"}}]}
    assert "no-time-to-retry" in codes(route, "networking.istio.io/v1", "VirtualService", spec=spec)
    spec = {
        "selector": {"istio": "edge"},
        "servers": [{"port": {"number": 443, "protocol": "HTTPS"}}],
    }
    assert codes(
        lambda obj, _: gateway(obj, _=None), "networking.istio.io/v1", "Gateway", spec=spec
    ) == {"no-tls"}
    kubeadm = earlier("systems.kubeadm.lint_rules:LINT_RULES")[0].objects[
        "kubeadm.k8s.io", "ClusterConfiguration"
    ]
    fields = {
        "etcd": {"external": {"endpoints": ["a", "b"]}},
        "scheduler": {"extraArgs": {"leader-elect-lease-duration": "5s"}},
    }
    found = codes(kubeadm, "kubeadm.k8s.io/v1beta3", "ClusterConfiguration", **fields)
    assert found >= {"even-etcd", "election-times"}


POD_AND_POLICY = r"""
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: web, image: 'web:1', ports: [{containerPort: 8080}], command: [sh, -c, "DAY=1\necho ${DAY}"]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress:
  - ports: [{port: 80}]
    from: [{namespaceSelector: {matchLabels: {team: edge}}}, {podSelector: {matchLabels: {app: gate}}}]
"""


@pytest.mark.parametrize(
    ("path", "parameter"),
    [
        ("containers.scripts:replaced_variables", "substituted"),
        ("tenants.limits:refused_pods", "scope"),
        ("tenants.peers:separate_selectors", "scope"),
        ("tenants.peers:service_ports", "scope"),
    ],
)
def test_a_lint_rule_takes_the_parts_of_its_set(path, parameter, tmp_path, monkeypatch):
    """Each rule finds its one mistake in the manifests."""
    rule = earlier(f"rules.lint.{path}")
    findings = []

    def call_as_before(whole_set):
        paths = [manifest.path for manifest in whole_set.applied.manifests]
        value = whole_set.scope if parameter == "scope" else paths
        findings.extend(rule(applied=whole_set.applied, **{parameter: value}))
        return []

    monkeypatch.setattr("pytest_k8sha.rules.lint.rule_runner._SET_RULES", [call_as_before])
    (tmp_path / "shop.yaml").write_text(POD_AND_POLICY)

    CliRunner().invoke(earlier("cli.app:app"), ["lint", str(tmp_path)], catch_exceptions=False)

    assert len(findings) == 1

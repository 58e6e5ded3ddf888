"""Selectors, ports, calls, unique names and memory settings: each mistake, and the healthy set-up that resembles it."""

from __future__ import annotations

import copy
import json

import pytest
import yaml

from pytest_k8sha.clusters.dependencies.declared import map_of
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.lint import output
from pytest_k8sha.lint.containers.cluster_check import templates
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources.files import Text, Texts
from pytest_k8sha.models.network.calls.findings import judge_calls
from pytest_k8sha.models.network.calls.network import Network
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.workloads.model import Inventory, Workload

GOOD = list(yaml.safe_load_all(bundled("fixtures", "workloads", "references.yaml").read_text()))
load = yaml.safe_load


class Shop:
    """A copy of the good set-up, for a test to change."""

    def __init__(self):
        self.objects = copy.deepcopy(GOOD)
        self.pod = self.spec("Deployment", "web")["template"]["spec"]
        self.container = self.pod["containers"][0]

    def of_kind(self, _group, kind):
        return [obj for obj in self.objects if obj["kind"] == kind]

    def get(self, kind, name):
        return next(obj for obj in self.of_kind("", kind) if obj["metadata"]["name"] == name)

    def spec(self, kind, name):
        return self.get(kind, name)["spec"]

    def add(self, api_version, kind, name, **fields):
        metadata = {"name": name, "namespace": "shop"}
        self.objects.append(
            {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}
        )
        return self.objects[-1]

    def add_workload(self, kind, name, app, container, **pod):
        pod["containers"] = [{"name": "main", "image": "example/other:1", **load(container)}]
        spec = {"template": {"metadata": {"labels": {"app": app}}, "spec": pod}}
        if kind == "Job":
            pod["restartPolicy"] = "Never"
            return self.add("batch/v1", kind, name, spec=spec)
        return self.add(
            "apps/v1", kind, name, spec={"selector": {"matchLabels": {"app": app}}, **spec}
        )

    def linted(self, *rules):
        """Returns the severities of the findings of some rules, as one text."""
        text = "\n---\n".join(map(json.dumps, self.objects))
        findings = lint(Texts([Text("shop.yaml", text)])).findings
        assert [each.message for each in findings if each.rule.id in {"LNT-002", "LNT-003"}] == []
        return " ".join(each.severity for each in findings if each.rule.id.startswith(rules))

    def calls(self):
        """Returns what AVL-SEL-004 does not pass if these objects are a whole cluster."""
        network = Network(self.of_kind, Rules.of_manifests(self.objects), is_whole_cluster=True)
        findings = judge_calls(network, map_of(self.objects), lambda _: True)
        others = [each for each in findings if not each.is_passed]
        return " ".join("suggestion" if each.suggestion else str(each.verdict) for each in others)


@pytest.fixture
def shop():
    return Shop()


def test_the_good_set_up_has_no_such_finding(shop):
    assert shop.linted("AVL-SEL", "LNT-") == ""
    assert shop.calls() == ""


@pytest.mark.parametrize(
    ("port", "fields", "expected"),
    [
        (3000, "{}", "error"),
        ("web", "{}", "error"),
        ("http", "{}", ""),
        (3000, "{args: [], env: [{name: PORT, value: '8080'}]}", "error"),
        (3000, "{args: []}", "warning"),
        (3000, "{envFrom: [{secretRef: {name: more}}]}", "warning"),
        (3000, "{args: ['--listen=:8080', '--admin=:3000']}", ""),
        (3000, "{args: [], ports: []}", ""),
        (3000, "{ports: [{containerPort: 8080}, {containerPort: 8443}]}", ""),
        (8081, "{}", ""),
        (8081, "{args: ['--health-probe-bind-address=:8082']}", "error"),
        (8080, "{args: ['--listen=127.0.0.1:8080']}", "error"),
        (8080, "{args: [--port, '3000']}", "warning"),
    ],
)
def test_a_probe_of_an_undeclared_port_needs_evidence(shop, port, fields, expected):
    shop.container.update(load(fields), readinessProbe={"tcpSocket": {"port": port}})
    assert shop.linted("LNT-123") == expected


@pytest.mark.parametrize(("ready", "fails"), [("True", False), ("False", True)])
def test_ready_pods_disprove_a_wrong_probe(shop, ready, fails):
    shop.container["readinessProbe"]["httpGet"]["port"] = 3000
    web = shop.get("Deployment", "web")
    web["metadata"]["uid"] = "1"
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}
    pod = shop.add("v1", "Pod", "web-1", spec=shop.pod, status=status)
    pod["metadata"]["ownerReferences"] = [{"uid": "1", "controller": True}]

    (finding,) = templates(Inventory(workloads=[Workload(web)], pods=[pod]), ())
    assert finding.is_failed == fails


@pytest.mark.parametrize(
    ("image", "setting", "too_much", "fitting"),
    [
        ("app", "JAVA_TOOL_OPTIONS=-Xmx1g -Xmx{}", "128m", "100m"),
        ("app", "JAVA_OPTS=-Xmx1g -Xmx{}", "2G", "$(HEAP)"),
        ("app", "JAVA_OPTS=-XX:MaxRAMPercentage={}", "100.0", "75"),
        ("app", "{}_OPTS=-Xmx1g", "SERVER", "EXECUTOR"),
        ("app", "ZOO_HEAP_SIZE={}", "1024", "64"),
        ("app", "NODE_OPTIONS=--max-old-space-size={}", "4096", "96"),
        ("app", "GOMEMLIMIT={}", "1GiB", "128MiB"),
        ("app", "DOTNET_GCHeapHardLimit={}", "10000000", "0x6000000"),
        ("app", "java {} -jar app.jar", "-Xmx1g", "--worker-options=-Xmx1g"),
        ("memcached", "-m {}", "256", "64"),
        ("redis", "--maxmemory {}", "128mb", "128m"),
        ("postgres", "-c shared_buffers={}", "32768", "32MB"),
        ("mariadb", "--innodb-buffer-pool-size={}", "1G", "64M"),
        ("mongo", "--wiredTigerCacheSizeGB {}", "0.25", "0.1"),
    ],
)
def test_a_memory_setting_must_fit_the_limit(shop, image, setting, too_much, fitting):
    for value, expected in ((too_much, "error"), (fitting, "")):
        text = setting.format(value)
        shop.container.update(image=f"mirror.example.com/{image}:8", env=[], args=text.split())
        if text[0].isupper():
            name, _, content = text.partition("=")
            shop.container.update(env=[{"name": name, "value": content}], args=[])
        assert shop.linted("LNT-124") == expected


@pytest.mark.parametrize(
    ("image", "arguments", "expected"),
    [("mariadb", "--innodb-buffer-pool-size=1G --", "error"), ("memcached", "-m 64 -- 4096", "")],
)
def test_the_end_of_the_flags_is_no_memory_setting(shop, image, arguments, expected):
    shop.container.update(image=f"{image}:8", env=[], args=arguments.split())
    assert shop.linted("LNT-124") == expected


@pytest.mark.parametrize(
    ("name", "value", "command", "expected"),
    [
        ("_JAVA_OPTIONS", "-Xmx1g", ["java", "-Xmx64m"], "error"),
        ("_JAVA_OPTIONS", "-Xmx64m", ["java", "-Xmx1g"], ""),
        ("_JAVA_OPTIONS", "-XX:MaxRAMPercentage=100", ["java", "-Xmx64m"], ""),
        ("_JAVA_OPTIONS", "-Xmx1g", ["sh", "-c", "unset _JAVA_OPTIONS; java -Xmx64m"], ""),
        ("JAVA_TOOL_OPTIONS", "-Xmx1g", ["java", "-Xmx64m"], ""),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["java", "-Xmx1g"], "error"),
        ("JDK_JAVA_OPTIONS", "-Xmx64m", ["sh", "-c", "exec /bin/java -Xmx1g -jar a.jar"], "error"),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["java", "-cp", "lib", "-Xmx1g", "Main"], "error"),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["java", "-jar", "a.jar", "-Xmx1g"], ""),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["java", "-XX:MaxRAMPercentage=100"], ""),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["sh", "-c", "java -Xmx1g $JAVA_TOOL_OPTIONS Main"], ""),
        ("JAVA_TOOL_OPTIONS", "-Xmx64m", ["start.sh", "-Xmx1g"], ""),
        ("JAVA_OPTS", "-Xmx64m", ["sh", "-c", "java -Xmx1g $JAVA_OPTS Main"], ""),
    ],
)
def test_the_heap_size_that_the_jvm_reads_last_counts(shop, name, value, command, expected):
    shop.container.update(env=[{"name": name, "value": value}], command=command, args=[])
    assert shop.linted("LNT-124") == expected


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (["java", "-jar", "a.jar"], "error"),
        (["java", "$(JAVA_OPTS)", "-jar", "a.jar"], ""),
        (["start.sh"], ""),
    ],
)
def test_java_opts_lowers_the_heap_size_only_if_something_reads_it(shop, command, expected):
    env = [
        {"name": "JAVA_TOOL_OPTIONS", "value": "-Xmx1g"},
        {"name": "JAVA_OPTS", "value": "-Xmx64m"},
    ]
    shop.container.update(env=env, command=command, args=[])

    assert shop.linted("LNT-124") == expected


def test_a_sidecar_may_share_the_variables_of_a_larger_container(shop):
    sidecar = load("{name: logs, image: 'logs:1', resources: {limits: {memory: 16Mi}}}")
    shop.pod["containers"].append({**sidecar, "env": shop.container["env"]})
    assert shop.linted("LNT-124") == ""


@pytest.mark.parametrize(
    ("kind", "container", "target", "expected"),
    [
        ("Job", "{}", 8080, "error"),
        ("Job", "{}", "http", ""),
        ("Job", "{ports: [{containerPort: 8080}]}", 8080, ""),
        ("Deployment", "{args: [work]}", 8080, "error"),
        ("Deployment", "{args: ['--listen=:8080']}", 8080, ""),
    ],
)
def test_a_service_selects_only_servers(shop, kind, container, target, expected):
    shop.add_workload(kind, "other", "web", container)
    shop.spec("Service", "web")["ports"][0]["targetPort"] = target
    assert shop.linted("AVL-SEL-001") == expected


@pytest.mark.parametrize(
    ("port", "fields", "expected"),
    [
        ("{port: 80}", "{}", "error"),
        ("{port: 80}", "{args: [], readinessProbe: null}", "warning"),
        ("{port: 80}", "{args: ['--public=:80']}", ""),
        ("{port: 80}", "{ports: []}", ""),
        ("{port: 80}", "{ports: [{name: metrics, containerPort: 8080}]}", ""),
        ("{port: 80, targetPort: http, protocol: UDP}", "{}", "error"),
        ("{port: 8080, protocol: UDP}", "{}", ""),
        ("{port: 514}", "{ports: [{containerPort: 514, protocol: UDP}]}", "error"),
    ],
)
def test_a_wrong_target_port_needs_evidence(shop, port, fields, expected):
    shop.container.update(load(fields), env=[])
    shop.spec("Service", "web")["ports"] = [load(port)]
    assert shop.linted("AVL-SEL-001") == expected


@pytest.mark.parametrize(("app", "expected"), [("ledger", ""), ("web", ""), ("legder", "warning")])
def test_a_required_affinity_selects_pods(shop, app, expected):
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": app}}}
    shop.pod["affinity"] = {
        "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    }
    assert shop.linted("AVL-SEL-001") == expected


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("ledgers", "warning"),
        ("ledger.edge.svc", "warning"),
        ("ledger:7000", "warning"),
        ("ledger-0", ""),
        ("search", ""),
        ("search.platform.svc", ""),
    ],
)
def test_an_address_is_reported_with_a_sign_of_a_mistake(shop, host, expected):
    shop.container["env"][0]["value"] = f"http://{host}"
    assert shop.linted("AVL-SEL-002") == expected


@pytest.mark.parametrize("has_services", [True, False])
def test_the_address_of_a_missing_service_is_named_without_a_finding(shop, has_services):
    """The Service may be deployed from elsewhere, or its name may be wrong."""
    shop.container["env"] = [{"name": "DB_ADDR", "value": "nosuch:5432"}]
    if not has_services:
        shop.objects = [shop.get("Deployment", "web")]

    result = lint(Texts([Text("shop.yaml", yaml.safe_dump_all(shop.objects))]))

    assert "Deployment shop/web (DB_ADDR)" in "\n".join(output.text(result))
    assert shop.linted("AVL-SEL-002") == ""


def test_a_stored_address_needs_no_port():
    address = load("{caller: Pod a/b, host: db, source: environment, detail: DB, is_certain: true}")
    stored = {"edges": [], "backends": {}, "gaps": {}, "unresolved": [address]}
    assert [each.port for each in DependencyMap.from_dict(stored).unresolved] == [0]

    address["port"] = "80"
    assert DependencyMap.from_dict(stored).gaps


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{from: [{podSelector: {matchLabels: {app: wbe}}}]}", "failed"),
        ("{ports: [{port: 7000, protocol: UDP}]}", "failed"),
        ("{ports: [{port: api}]}", ""),
        ("{from: [{ipBlock: {cidr: 8.8.8.0/24}}]}", "failed"),
        ("{from: [{ipBlock: {cidr: 10.0.0.0/8}}]}", "not evaluated"),
        ("{ports: [{port: 15008}]}", "not evaluated"),
    ],
)
def test_a_call_fails_only_if_nothing_may_allow_it(shop, rule, expected):
    shop.spec("NetworkPolicy", "ledger")["ingress"][0] = load(rule)
    assert shop.calls() == expected


def test_the_policy_of_a_network_plugin_may_allow_a_call(shop):
    del shop.spec("NetworkPolicy", "ledger")["ingress"][0]
    shop.add("cilium.io/v2", "CiliumNetworkPolicy", "more", spec={})
    assert shop.calls() == "not evaluated"


def test_a_shared_address_need_not_be_called_by_all(shop):
    shop.add("v1", "ConfigMap", "addresses", data={"LEDGER_URL": "http://ledger"})
    imports = "{env: [], envFrom: [{configMapRef: {name: addresses}}]}"
    shop.container.update(load(imports))
    mailer = shop.add_workload("Deployment", "mailer", "mailer", imports)
    assert shop.calls() == "suggestion"

    mailer["spec"]["replicas"] = 0
    assert shop.calls() == ""


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{ports: [{port: 53}]}", "failed"),
        ("{to: [{podSelector: {}}], ports: [{port: 53, protocol: UDP}]}", "failed"),
        ("{to: [{ipBlock: {cidr: 169.254.20.10/32}}], ports: [{port: 53, protocol: UDP}]}", ""),
        (
            "{to: [{namespaceSelector: {matchLabels: {a: b}}}], ports: [{port: 5353, protocol: UDP}]}",
            "",
        ),
    ],
)
def test_any_usual_rule_for_dns_is_enough(shop, rule, expected):
    shop.spec("NetworkPolicy", "web")["egress"][1] = load(rule)
    assert shop.calls() == expected


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{ports: [{port: 8080}]}", ""),
        ("{ports: [{port: 80}]}", "failed"),
        ("{from: [{namespaceSelector: {matchLabels: {a: b}}}]}", "failed"),
        ("{from: [{podSelector: {}}]}", "suggestion"),
        ("{from: [{ipBlock: {cidr: 10.1.0.0/24}}]}", "not evaluated"),
    ],
)
@pytest.mark.parametrize("caller", ["route", "webhook", "load balancer"])
def test_a_port_with_an_unknown_caller_must_be_open_to_something(shop, caller, rule, expected):
    shop.objects.remove(shop.get("Ingress", "web"))
    shop.spec("NetworkPolicy", "web")["ingress"] = [load(rule)]
    service = {"name": "web", "namespace": "shop", "port": 80}
    if caller == "route":
        shop.add(
            "gateway.networking.k8s.io/v1",
            "HTTPRoute",
            "web",
            spec={"rules": [{"backendRefs": [service]}]},
        )
    elif caller == "webhook":
        webhooks = [{"clientConfig": {"service": service}}]
        shop.add(
            "admissionregistration.k8s.io/v1",
            "MutatingWebhookConfiguration",
            "web",
            webhooks=webhooks,
        )
    else:
        shop.spec("Service", "web")["type"] = "LoadBalancer"
    assert shop.calls() == expected


@pytest.mark.parametrize(
    "rule", ["{ports: [{port: 80}]}", "{from: [{namespaceSelector: {matchLabels: {name: edge}}}]}"]
)
def test_a_wrong_rule_without_a_declared_call_is_a_suggestion(shop, rule):
    shop.objects.remove(shop.get("Ingress", "web"))
    shop.spec("NetworkPolicy", "web")["ingress"] = [load(rule)]
    assert shop.calls() == "suggestion"


def test_a_namespace_that_is_not_in_the_manifests_may_have_any_label(shop):
    rule = load("{from: [{namespaceSelector: {matchLabels: {role: edge}}}]}")
    shop.spec("NetworkPolicy", "web")["ingress"] = [rule]
    assert shop.linted("AVL-SEL-004") == "error"

    shop.objects.remove(shop.get("Namespace", "edge"))
    assert shop.linted("AVL-SEL-004") == ""


@pytest.mark.parametrize(
    ("ingress_class", "backend", "annotations", "expected"),
    [
        ("edge", "ledger", {}, "warning"),
        ("edge", "web", {}, ""),
        ("internal", "ledger", {}, ""),
        ("edge", "ledger", {"nginx.ingress.kubernetes.io/canary": "true"}, ""),
        ("edge", "ledger", {"traefik.ingress.kubernetes.io/router.entrypoints": "web"}, ""),
    ],
)
def test_one_path_has_one_backend(shop, ingress_class, backend, annotations, expected):
    spec = copy.deepcopy(shop.spec("Ingress", "web")) | {"ingressClassName": ingress_class}
    spec["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = backend
    other = shop.add("networking.k8s.io/v1", "Ingress", "other", spec=spec)
    other["metadata"]["annotations"] = annotations
    assert shop.linted("AVL-SEL-005") == expected


@pytest.mark.parametrize(
    ("match", "expected"), [("{path: {value: /}}", "warning"), ("{method: GET}", "")]
)
def test_one_match_of_a_gateway_has_one_backend(shop, match, expected):
    for name, matches in (("web", []), ("ledger", [load(match)])):
        rule = {"matches": matches, "backendRefs": [{"name": name, "port": 80}]}
        spec = {"parentRefs": [{"name": "edge"}], "rules": [rule]}
        shop.add("gateway.networking.k8s.io/v1", "HTTPRoute", name, spec=spec)
    assert shop.linted("AVL-SEL-005") == expected


@pytest.mark.parametrize(
    ("kind", "pool", "expected"),
    [("DaemonSet", "a", "warning"), ("DaemonSet", "b", ""), ("Deployment", "a", "")],
)
def test_a_host_port_conflicts_only_on_the_same_nodes(shop, kind, pool, expected):
    container = "{ports: [{containerPort: 9100, hostPort: 9100}]}"
    shop.add_workload(kind, "one", "one", container, nodeSelector={"pool": "a"})
    shop.add_workload(kind, "two", "two", container, nodeSelector={"pool": pool})
    assert shop.linted("AVL-SEL-005") == expected


@pytest.mark.parametrize(("args", "expected"), [(["--port=8080"], "error"), ([], "warning")])
def test_two_containers_cannot_listen_on_one_port(shop, args, expected):
    sidecar = load("{name: proxy, image: 'proxy:1', ports: [{containerPort: 8080}]}")
    shop.pod["containers"].append({**sidecar, "args": args})
    assert shop.linted("AVL-SEL-005") == expected


@pytest.mark.parametrize(
    ("fields", "port", "expected"),
    [
        ("{type: LoadBalancer, loadBalancerIP: 192.0.2.7}", 80, "warning"),
        ("{type: LoadBalancer, loadBalancerIP: 192.0.2.7}", 81, ""),
        ("{clusterIP: 10.96.0.7}", 81, "warning"),
        ("{clusterIP: None}", 80, ""),
    ],
)
def test_a_fixed_address_is_used_once(shop, fields, port, expected):
    for name in ("web", "ledger"):
        shop.spec("Service", name).update(load(fields))
    shop.spec("Service", "web")["ports"][0]["port"] = port
    assert shop.linted("AVL-SEL-005", "LNT-116") == expected


@pytest.mark.parametrize(("level", "expected"), [("debug", "warning"), ("info", "")])
def test_two_definitions_of_an_object_must_agree(shop, level, expected):
    for value in ("info", level):
        shop.add("v1", "ConfigMap", "settings", data={"level": value})
    assert shop.linted("LNT-116") == expected


@pytest.mark.parametrize(("limit", "expected"), [("50%", "error"), (1, "")])
def test_the_budget_of_a_daemon_set_needs_a_number(shop, limit, expected):
    shop.add_workload("DaemonSet", "logs", "logs", "{}")
    spec = {"minAvailable": limit, "selector": {"matchLabels": {"app": "logs"}}}
    shop.add("policy/v1", "PodDisruptionBudget", "logs", spec=spec)
    assert shop.linted("AVL-PDB-002") == expected


@pytest.mark.parametrize(("override", "expected"), [({}, "error"), ({"runAsNonRoot": False}, "")])
def test_an_init_container_inherits_the_ban_on_root(shop, override, expected):
    shop.pod["securityContext"] = {"runAsNonRoot": True}
    context = {"runAsUser": 0, **override}
    shop.pod["initContainers"] = [{"name": "chown", "image": "tools:1", "securityContext": context}]
    assert shop.linted("LNT-111") == expected


@pytest.mark.parametrize(("namespace", "expected"), [("edge", "error"), ("shop", "")])
def test_a_propagation_policy_selects_only_its_own_namespace(shop, namespace, expected):
    selector = {"apiVersion": "apps/v1", "kind": "Deployment", "namespace": namespace}
    shop.add(
        "policy.karmada.io/v1alpha1",
        "PropagationPolicy",
        "all",
        spec={"resourceSelectors": [selector]},
    )
    assert shop.linted("LNT-020") == expected

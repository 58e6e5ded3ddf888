"""`k8sha lint` as a gate: exceptions, `--fail-on broken`, and what is new since a baseline or a Git revision."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.runtime import processes

TERMS = ("--until", "2999-01-01", "--reason", "a restart is acceptable")
BROKEN = ("--fail-on", "broken")


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path))


def k8sha(*words: str, code: int = 0) -> str:
    done = CliRunner().invoke(app, list(words))
    assert done.exit_code == code, done.output
    return done.output


def linted(*words: str, code: int = 0) -> dict[str, Any]:
    return dict(json.loads(k8sha("lint", *words, "--format", "json", code=code)))


def new(*words: str, code: int = 0) -> list[tuple[str, str]]:
    return [
        (f["path"], f["rule"])
        for f in linted(*words, code=code)["findings"]
        if f["new"] and f["severity"] == "error"
    ]


def git(*words: str) -> str:
    return processes.run(
        ["git", "-c", "user.name=a", "-c", "user.email=a@example.com", *words], timeout=60
    ).stdout


def commit() -> None:
    git("init", "-q")
    git("add", "-A")
    git("commit", "-qm", "change")


def workload(
    name: str = "web", namespace: str = "shop", replicas: Any = 1, **container: Any
) -> list[dict[str, Any]]:
    meta, labels = {"name": name, "namespace": namespace}, {"app": name}
    containers = [
        {
            "name": "main",
            "image": "example.com/app:1",
            "ports": [{"containerPort": 80}],
            **container,
        }
    ]
    template = {"metadata": {"labels": {**labels}}, "spec": {"containers": containers}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return [
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": spec},
        service(name, name, namespace),
    ]


def service(name: str, app_: str, namespace: str = "shop") -> dict[str, Any]:
    spec = {"selector": {"app": app_}, "ports": [{"port": 80}]}
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace},
        "spec": spec,
    }


def write(path: str, *objects: Any, head: str = "") -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(head + yaml.safe_dump_all(objects))


def test_advice_fails_the_default_but_not_the_gate() -> None:
    write("app.yaml", *workload(), *workload("cart"))
    k8sha("lint", ".", code=1)
    output = k8sha("lint", ".", *BROKEN, "--strict")
    assert len(output.splitlines()) <= 4
    assert "also: " not in output


def test_what_is_broken_is_shown_in_full_and_first() -> None:
    write("app.yaml", *workload(), service("public", "webb"))
    first, remedy, *_ = k8sha("lint", ".", *BROKEN, code=1).splitlines()
    assert first.startswith("app.yaml:")
    assert ": error: AVL-SEL-001 " in first
    assert remedy.startswith("    remedy: ")
    assert [f["rule"] for f in linted(".", code=1)["findings"] if f["broken"]] == ["AVL-SEL-001"]


def test_an_entry_point_comes_before_another_workload() -> None:
    """As in a run, where a problem that stops requests from outside is more urgent."""
    store = workload("store")
    store[1]["spec"]["type"] = "LoadBalancer"
    write("app.yaml", *workload("api"), *store)
    Path("../base.json").write_text('{"findings": []}')
    output = k8sha("lint", ".", *BROKEN, "--baseline", "../base.json")
    assert "shop/store" in output
    assert "shop/api" not in output


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("apiVersion: v1\nkind: Service\nmetadata: [\n", 1),
        ('apiVersion: v1\nkind: Service\nmetadata:\n  {{- include "labels" . }}\n', 5),
        ("site: [\n", 0),
        (yaml.safe_dump(workload(replicas="${REPLICAS}")[0]), 5),
    ],
    ids=["unparsable", "template", "other program", "variable"],
)
def test_only_an_unparsable_manifest_is_broken(text: str, code: int) -> None:
    """The others are named as not checked. A gate that could check none of the manifests is not green."""
    Path("input.yaml").write_text(text)
    assert "not checked: input.yaml" in k8sha("lint", ".", *BROKEN, code=code)


@pytest.mark.parametrize(
    ("version", "kind", "spec", "rule", "broken"),
    [
        (
            "networking.k8s.io/v1",
            "NetworkPolicy",
            {"podSelector": {}, "ingress": [{"from": [{"ipBlock": {"cidr": "x"}}]}]},
            "",
            True,
        ),
        (
            "consul.hashicorp.com/v1alpha1",
            "ServiceSplitter",
            {"splits": [{"weight": 60}]},
            "FLT-CON-002",
            True,
        ),
        (
            "security.istio.io/v1",
            "AuthorizationPolicy",
            {"action": "ALLOW", "rules": [{}]},
            "LNT-035",
            False,
        ),
    ],
)
def test_an_error_is_broken_if_its_cause_says_so(
    version: str, kind: str, spec: Any, rule: str, broken: bool
) -> None:
    """A refused object is. A policy that allows too much is not."""
    metadata = {"name": "all", "namespace": "istio-system"}
    write("app.yaml", {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
    assert f": error: {rule}" in k8sha("lint", ".", code=1)
    k8sha("lint", ".", *BROKEN, code=int(broken))


def test_nothing_to_check_is_no_fault_but_a_wrong_path_is() -> None:
    assert "not checked" in k8sha("lint", ".", *BROKEN)
    write("values.yaml", {"replicas": 1})
    assert "nothing was checked" in k8sha("lint", ".", *BROKEN)
    k8sha("lint", "missing", *BROKEN, code=2)
    k8sha("lint", "-", *BROKEN, code=2)


@pytest.mark.parametrize("kind", ["NetworkPolicy", "PodDisruptionBudget", "Service"])
@pytest.mark.parametrize(
    ("name", "label", "severity"),
    [
        ("queue", "queue", "warning"),
        ("other", "wbe-web", "warning"),
        ("other", "webb", "error"),
        ("web-svc", "site", "error"),
    ],
)
def test_a_selector_for_other_pods_is_a_warning(
    kind: str, name: str, label: str, severity: str
) -> None:
    """It is a mistake if a workload nearly has the label, or has the name of the object."""
    obj, selector = service(name, label), {"matchLabels": {"app": label}}
    if kind == "NetworkPolicy":
        obj |= {
            "apiVersion": "networking.k8s.io/v1",
            "kind": kind,
            "spec": {"podSelector": selector},
        }
    elif kind != "Service":
        obj |= {
            "apiVersion": "policy/v1",
            "kind": kind,
            "spec": {"selector": selector, "maxUnavailable": 1},
        }
    write("app.yaml", *workload(replicas=2), obj)
    findings = linted(".", *BROKEN, code=int(severity == "error"))["findings"]
    assert [f["severity"] for f in findings if f["cause"] == "selects-nothing"] == [severity]


def test_a_cause_is_accepted_for_a_whole_run() -> None:
    """Also in a namespace that is added later. Each format shows what was accepted."""
    write("app.yaml", *workload())
    k8sha("accept", "single-replica", "--lint", ".", "--all-namespaces", *TERMS)
    write("more.yaml", *workload("cart", "later"))
    assert "accepted by exceptions" in k8sha("lint", ".")
    accepted = [f for f in linted(".")["accepted"] if f["rule"] == "AVL-WRK-001"]
    assert [TERMS[-1] in f["accepted"] for f in accepted] == [True, True]
    results = json.loads(k8sha("lint", ".", "--format", "sarif"))["runs"][0]["results"]
    assert {r["suppressions"][0]["kind"] for r in results if r["ruleId"] == "AVL-WRK-001"} == {
        "external"
    }


def test_an_exception_for_a_namespace_covers_no_other() -> None:
    write("app.yaml", *workload(), *workload("cart", "other"))
    k8sha("accept", "single-replica", "--lint", ".", "--namespace", "shop", *TERMS)
    assert [
        f["object"]["name"] for f in linted(".", code=1)["findings"] if f["severity"] == "error"
    ] == ["cart"]


@pytest.mark.parametrize("key", ["id", "cause"])
def test_the_finding_of_a_lint_rule_stays_accepted_when_it_moves(key: str) -> None:
    """But the exception covers no other object."""
    write("app.yaml", *workload(replicas="two"))
    (finding,) = (f for f in linted(".", code=1)["findings"] if f["broken"])
    k8sha("accept", finding[key], "--lint", ".", *TERMS)
    Path("app.yaml").unlink()
    write("moved.yaml", *workload(replicas="two"), head="# a comment\n")
    k8sha("lint", ".", *BROKEN)
    write("more.yaml", *workload("cart", replicas="two"))
    k8sha("lint", ".", *BROKEN, code=1)


def test_exceptions_of_a_cluster_apply_until_they_expire() -> None:
    """An expired one fails even though the baseline has its finding. An invalid file is an error."""
    write("app.yaml", *workload())
    rule = {
        "problem": "single-replica",
        "object": "Deployment shop/web",
        "cluster": "prod",
        "reason": "small",
    }
    write("../other.yaml", {"exceptions": [{**rule, "until": "2999-01-01"}]})
    Path("../base.json").write_text(json.dumps(linted(".", "--exceptions", "../other.yaml")))
    write("exceptions.yaml", {"exceptions": [{**rule, "until": "2020-01-01"}]})
    assert "expired" in k8sha("lint", ".", "--baseline", "../base.json", code=1)
    write(
        "exceptions.yaml",
        {"exceptions": [{**rule, "problem": "single-replika", "until": "2999-01-01"}]},
    )
    assert "single-replika" in k8sha("lint", ".", code=1)
    write("exceptions.yaml", {"exceptions": [rule]})
    assert "until" in k8sha("lint", ".", code=2)


def test_fix_leaves_an_accepted_finding() -> None:
    write("app.yaml", *workload(replicas="3"))
    before = Path("app.yaml").read_text()
    k8sha("accept", "LNT-002", "--lint", ".", *TERMS)
    k8sha("lint", ".", "--fix")
    assert Path("app.yaml").read_text() == before


@pytest.fixture(params=["--baseline", "--since"])
def earlier(request: pytest.FixtureRequest) -> tuple[str, str]:
    """The options that compare with a folder that has advice, a broken Service and a warning."""
    write("dev/app.yaml", *workload(), service("public", "webb"), service("queue", "queue"))
    write("prod/app.yaml", *workload(replicas=3))
    Path("../base.json").write_text(json.dumps(linted(".", code=1)))
    commit()
    return request.param, "HEAD" if request.param == "--since" else "../base.json"


def test_moved_lines_and_files_are_not_new(earlier: tuple[str, str]) -> None:
    Path("dev/renamed.yaml").write_text("# a comment\n\n" + Path("dev/app.yaml").read_text())
    Path("dev/app.yaml").unlink()
    shutil.rmtree("prod")
    assert new(".", "--fail-on", "new", *earlier) == []


def test_a_mistake_of_one_environment_is_new_in_another(earlier: tuple[str, str]) -> None:
    """New advice fails only without `--fail-on broken`."""
    write("prod/app.yaml", *workload())
    assert new(".", *earlier, code=1) == [("prod/app.yaml", "AVL-WRK-001")]
    k8sha("lint", ".", *earlier, *BROKEN, "--fail-on", "new")
    write("prod/public.yaml", service("public", "webb"))
    assert k8sha("lint", ".", *earlier, *BROKEN, code=1).startswith("prod/public.yaml:")
    results = json.loads(k8sha("lint", ".", *earlier, "--format", "sarif", code=1))["runs"][0][
        "results"
    ]
    assert {r["baselineState"] for r in results} == {"new", "unchanged"}


def test_a_finding_that_becomes_worse_is_new(earlier: tuple[str, str]) -> None:
    write("dev/app.yaml", *workload(), service("public", "webb"), service("queue", "weeb"))
    assert new(".", *earlier, *BROKEN, code=1) == [("dev/app.yaml", "AVL-SEL-001")]


def test_an_unreadable_file_is_known_by_its_path() -> None:
    """It may be renamed. Once it is corrected, its findings are new, and the output says why."""
    Path("a.yaml").write_text("kind: [\n")
    commit()
    assert "not checked: a.yaml" in k8sha("lint", ".", "--since", "HEAD")
    git("mv", "a.yaml", "b.yaml")
    k8sha("lint", ".", "--since", "HEAD")
    write("a.yaml", *workload())
    assert new(".", "--since", "HEAD", code=1) == [("b.yaml", "LNT-001"), ("a.yaml", "AVL-WRK-001")]
    assert "at HEAD" in k8sha("lint", ".", "--since", "HEAD", code=1)


def test_another_unreadable_file_is_no_rename() -> None:
    Path("a.yaml").write_text("kind: [\n")
    commit()
    Path("a.yaml").unlink()
    Path("b.yaml").write_text("kind: a\nspec: {a: b: c}\n")
    assert new(".", "--since", "HEAD", *BROKEN, code=1) == [("b.yaml", "LNT-001")]


def write_broken_ingress(*paths: str) -> None:
    routes = [
        {
            "path": path,
            "pathType": "Prefix",
            "backend": {"service": {"name": "web", "port": {"number": 99}}},
        }
        for path in paths
    ]
    ingress = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"rules": [{"host": "shop.test", "http": {"paths": routes}}]},
    }
    write("app.yaml", *workload(), ingress)


def write_broken_http_route(*paths: str) -> None:
    rules = [
        {"matches": [{"path": {"value": path}}], "backendRefs": [{"name": "web", "port": 99}]}
        for path in paths
    ]
    route = {
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "HTTPRoute",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"parentRefs": [{"name": "edge"}], "hostnames": ["shop.test"], "rules": rules},
    }
    write("app.yaml", *workload(), route)


@pytest.fixture(params=[write_broken_ingress, write_broken_http_route])
def write_broken_routes(request):
    return request.param


def test_a_further_broken_route_is_new(write_broken_routes) -> None:
    write_broken_routes("/old", "/older")
    Path("../lint.json").write_text(json.dumps(linted(".", code=1)))
    write_broken_routes("/older")
    assert new(".", "--baseline", "../lint.json") == []
    write_broken_routes("/old", "/")
    assert new(".", "--baseline", "../lint.json", code=1) == [("app.yaml", "AVL-SEL-002")]


def test_accepting_all_covers_no_further_broken_route(write_broken_routes) -> None:
    write_broken_routes("/old")
    assert "cannot accept" not in k8sha("accept", "--all", "--lint", "app.yaml", *TERMS)
    k8sha("lint", "app.yaml", *BROKEN)
    write_broken_routes("/old", "/")
    k8sha("lint", "app.yaml", *BROKEN, code=1)


def test_an_exception_for_the_cause_covers_a_further_broken_route() -> None:
    write_broken_ingress("/old")
    k8sha("accept", "missing-backend", "--lint", "app.yaml", *TERMS)
    write_broken_ingress("/old", "/")
    k8sha("lint", "app.yaml", *BROKEN)


def test_accepting_all_covers_no_further_broken_port() -> None:
    def write_ports(*targets: str) -> None:
        deployment, front = workload()
        front["spec"]["ports"] = [
            {"name": target, "port": port, "targetPort": target}
            for port, target in enumerate(targets, 80)
        ]
        write("app.yaml", deployment, front)

    write_ports("htp")
    k8sha("accept", "--all", "--lint", "app.yaml", *TERMS)
    k8sha("lint", "app.yaml", *BROKEN)
    write_ports("htp", "nope")
    k8sha("lint", "app.yaml", *BROKEN, code=1)


def test_since_takes_any_path_and_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """From a subfolder or from outside, in a renamed folder, and in one that did not exist."""
    write("k8s/app.yaml", *workload())
    commit()
    git("mv", "k8s", "deploy")
    write("later/app.yaml", *workload("cart"))
    root, status, index = Path.cwd(), git("status", "--porcelain"), Path(".git/index").read_bytes()
    for cwd, path in (
        (root, "deploy"),
        (root / "deploy", "app.yaml"),
        (root.parent, str(root / "deploy")),
    ):
        monkeypatch.chdir(cwd)
        k8sha("lint", path, "--since", "HEAD")
    monkeypatch.chdir(root)
    k8sha("lint", "later", "--since", "HEAD", code=1)
    assert (Path(".git/index").read_bytes(), git("status", "--porcelain")) == (index, status)


@pytest.mark.skipif(
    not (shutil.which("kubectl") or shutil.which("kustomize")), reason="needs kubectl or kustomize"
)
def test_since_renders_the_revision_with_folders_outside_the_paths() -> None:
    """A release names an overlay from the root of the repository, and the overlay names its base."""
    write("base/app.yaml", *workload(), service("public", "webb"))
    write("base/kustomization.yaml", {"resources": ["app.yaml"]})
    write("prod/kustomization.yaml", {"resources": ["../base"], "namespace": "prod"})
    spec = {
        "path": "./prod",
        "prune": True,
        "interval": "5m",
        "sourceRef": {"kind": "GitRepository", "name": "flux-system"},
    }
    release = {
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1",
        "kind": "Kustomization",
        "spec": spec,
    }
    write(
        "clusters/eu/shop.yaml",
        {**release, "metadata": {"name": "shop", "namespace": "flux-system"}},
    )
    commit()
    write("prod/kustomization.yaml", {"resources": ["../base"], "namespace": "live"})
    for path in ("prod", "clusters/eu"):
        k8sha("lint", path, *BROKEN, code=1)
        assert new(path, "--since", "HEAD") == []
    write("base/app.yaml", *workload(), service("public", "webb"), service("private", "webb"))
    assert new("clusters/eu", "--since", "HEAD", code=1) == [("base/app.yaml", "AVL-SEL-001")]


def test_without_an_earlier_result_the_gate_does_not_pass() -> None:
    """Before the first commit, everything is new."""
    write("app.yaml", *workload())
    Path("../other.json").write_text("[]")
    for words in (
        ("--since", "HEAD"),
        ("--since", ""),
        ("--fail-on", "new"),
        ("--baseline", "../other.json"),
        ("--baseline", "no"),
    ):
        k8sha("lint", ".", *words, code=2)
    git("init", "-q")
    k8sha("lint", ".", "--since", "HEAD", code=1)
    commit()
    assert "shallow" in k8sha("lint", ".", "--since", "HEAD~1", code=2)


@pytest.mark.skipif(
    not (shutil.which("kubectl") or shutil.which("kustomize")), reason="needs kubectl or kustomize"
)
def test_an_exception_for_one_overlay_covers_no_other() -> None:
    """The text has what they share only once."""
    write("base/app.yaml", *workload(), service("public", "webb"))
    write("base/kustomization.yaml", {"resources": ["app.yaml"]})
    for name in ("dev", "prod"):
        write(f"{name}/kustomization.yaml", {"resources": ["../base"], "namespace": name})
    assert k8sha("lint", ".", *BROKEN, code=1).count("AVL-SEL-001") == 1
    k8sha("accept", "selects-nothing", "--lint", ".", "--namespace", "dev", *TERMS)
    assert "prod/public" in k8sha("lint", ".", *BROKEN, code=1)
    k8sha("accept", "selects-nothing", "--lint", ".", "--namespace", "prod", *TERMS)
    k8sha("lint", ".", *BROKEN)


def test_only_a_likely_fault_gets_a_line() -> None:
    spec = {"selector": {"matchLabels": {"app": "cart"}}, "maxUnavailable": 0}
    budget = {
        **service("cart", "cart"),
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "spec": spec,
    }
    write("app.yaml", *workload(), *workload("cart", replicas=2), budget)
    (line,) = (
        line for line in k8sha("lint", ".", *BROKEN).splitlines() if line.startswith("also: ")
    )
    assert "blocks-drain" in line


@pytest.mark.parametrize(
    ("name", "code"), [("readynessProbe", 1), ("nodeSelector", 1), ("restartPolicyLimits", 0)]
)
def test_a_misspelt_or_misplaced_field_is_broken(name: str, code: int) -> None:
    """Another field may be that of a newer Kubernetes. By default, all are warnings."""
    write("app.yaml", *workload(replicas=2, **{name: {"a": "b"}}))
    assert "LNT-003" in k8sha("lint", ".", *BROKEN, code=code)
    assert [
        f["severity"] for f in linted(".", *BROKEN, code=code)["findings"] if f["rule"] == "LNT-003"
    ] == ["warning"]
    git("init", "-q")
    assert ("warning: LNT-003" in k8sha("lint", ".", "--since", "HEAD", code=code)) == bool(code)


@pytest.mark.parametrize(
    ("name", "code"),
    [("REPLACEME", 0), ("<name>", 0), ("...", 0), ("web-YOUR-STAGE", 0), ("Web", 1)],
)
def test_a_placeholder_is_not_checked(name: str, code: int) -> None:
    write("app.yaml", service(name, "web"))
    write("cart.yaml", *workload("cart"))
    assert ("not checked: app.yaml" in k8sha("lint", ".", *BROKEN, code=code)) == (not code)
    k8sha("lint", ".", code=1)


@pytest.mark.parametrize(
    ("path", "code"), [("patches/web/replicas.yaml", 0), ("web-patch.yaml", 0), ("web.yaml", 1)]
)
def test_a_patch_without_its_kustomization_may_be_incomplete(path: str, code: int) -> None:
    write(
        path,
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": "web"},
            "spec": {"replicas": 2},
        },
    )
    write("cart.yaml", *workload("cart"))
    assert (f"not checked: {path}" in k8sha("lint", ".", *BROKEN, code=code)) == (not code)


def test_a_resource_of_a_kustomization_is_no_patch_whatever_its_name() -> None:
    write("os-patch.yaml", service("Web", "web"))
    write("cart.yaml", *workload("cart"))
    assert [entry["path"] for entry in linted(".", *BROKEN)["skipped"]][:1] == ["os-patch.yaml"]
    write("kustomization.yaml", {"resources": ["os-patch.yaml"]})
    assert "LNT-002" in k8sha("lint", ".", *BROKEN, code=1)


def test_test_data_fails_the_gate_only_if_it_is_named() -> None:
    write("pkg/testdata/app.yaml", *workload(replicas="two"))
    assert "not checked: pkg/testdata" in k8sha("lint", ".", *BROKEN)
    k8sha("lint", "pkg/testdata", *BROKEN, code=1)
    k8sha("lint", ".", code=1)


def test_a_monitor_is_used_if_the_server_of_another_folder_selects_it() -> None:
    def monitoring(kind: str, name: str, **spec: Any) -> dict[str, Any]:
        return {
            **service(name, ""),
            "apiVersion": "monitoring.coreos.com/v1",
            "kind": kind,
            "spec": spec,
        }

    write(
        "examples/monitor.yaml",
        monitoring("ServiceMonitor", "web", selector={}, endpoints=[{"port": "http"}]),
    )
    write(
        "examples/server.yaml",
        monitoring("Prometheus", "a", serviceMonitorSelector={"matchLabels": {"a": "b"}}),
    )
    assert "LNT-072" in k8sha("lint", ".", *BROKEN)
    write("main/server.yaml", monitoring("Prometheus", "main", serviceMonitorSelector={}))
    write("main/kustomization.yaml", {"resources": ["server.yaml"]})
    assert "LNT-072" not in k8sha("lint", ".", *BROKEN)


@pytest.mark.parametrize(
    ("key", "value"), [("CHANGE_LOG", "not base64!"), ("EXCHANGE", "a!"), ("YOUR_KEY", "a!")]
)
def test_a_word_in_a_key_does_not_make_a_placeholder(key: str, value: str) -> None:
    write(
        "app.yaml",
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web"}, "data": {key: value}},
    )
    assert value not in k8sha("lint", ".", *BROKEN, code=1)


def test_a_value_that_only_resembles_a_placeholder_is_broken() -> None:
    write("service.yaml", service("STOCK-EXCHANGE", "web"))
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "example.com/app:1"}]}
    spec = {
        "schedule": "0 1 * * *",
        "concurrencyPolicy": "REPLACE",
        "jobTemplate": {"spec": {"template": {"spec": pod}}},
    }
    write(
        "job.yaml",
        {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "report"}, "spec": spec},
    )
    assert {f["path"] for f in linted(".", *BROKEN, code=1)["findings"] if f["broken"]} == {
        "service.yaml",
        "job.yaml",
    }


def test_a_manifest_with_the_name_of_the_exceptions_file_is_linted() -> None:
    write(
        "exceptions.yaml",
        {"apiVersion": "kyverno.io/v2", "kind": "PolicyException", "metadata": {"name": "web"}},
    )
    write("app.yaml", *workload())
    k8sha("lint", ".", code=1)
    k8sha("lint", ".", "--exceptions", "exceptions.yaml", code=2)


def test_an_absolute_path_makes_no_finding_new() -> None:
    Path("app.yaml").write_text("kind: [\n")
    commit()
    assert "are new" not in k8sha("lint", str(Path.cwd()), "--since", "HEAD")


@pytest.mark.parametrize(
    ("where", "pattern", "code"),
    [
        (".", "gone.yaml", 0),
        (".", "/app/gone.yaml", 0),
        (".", "app/**/*.yaml", 0),
        ("app", "**/gone.*", 0),
        (".", "shop/", 1),
        (".", "/gone.yaml", 1),
        ("..", "*", 1),
    ],
)
def test_a_missing_resource_is_excused_only_if_git_ignores_it(
    where: str, pattern: str, code: int
) -> None:
    write("app/kustomization.yaml", {"resources": ["gone.yaml"]})
    write("cart.yaml", *workload("cart"))
    git("init", "-q")
    Path(where, ".gitignore").write_text(pattern)
    k8sha("lint", ".", *BROKEN, code=code)


def test_a_kustomization_whose_resources_are_not_paths_is_broken() -> None:
    write("app/kustomization.yaml", {"resources": [{"path": "web.yaml"}]})
    write("app/web.yaml", service("Web", "web"))
    assert "LNT-121" in k8sha("lint", ".", *BROKEN, code=1)


def test_a_manifest_beside_the_templates_of_a_chart_is_named() -> None:
    write("Chart.yaml", {"apiVersion": "v2", "name": "shop", "version": "1.0.0"})
    write("values.yaml", {"kind": "DaemonSet"})
    write("templates/web.yaml", *workload())
    write("deploy/cart.yaml", service("Cart", "cart"))
    write("../plain.yaml", *workload("cart"))
    assert [
        entry["name"]
        for entry in linted(".", "../plain.yaml", *BROKEN)["skipped"]
        if entry["type"] == "file"
    ] == ["deploy/cart.yaml"]


@pytest.mark.parametrize("name", [2024, [None], {"first": "web"}])
@pytest.mark.parametrize(
    ("version", "kind"), [("postgresql.cnpg.io/v1", "ScheduledBackup"), ("v1", "ConfigMap")]
)
def test_a_name_that_is_not_a_string_is_broken(version: str, kind: str, name: Any) -> None:
    write(
        "app.yaml",
        {
            "apiVersion": version,
            "kind": kind,
            "metadata": {"name": name},
            "spec": {"schedule": "1"},
        },
    )
    assert "LNT-002 metadata.name" in k8sha("lint", ".", *BROKEN, code=1)

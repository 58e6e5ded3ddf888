"""The restart checks on a real control plane: their mutants, and their agreement with the API server."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.restarts import checks as restarts
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.kube.listing.data_keys import list_keys
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import Impact, Run, Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.restarts import pod_security
from pytest_k8sha.models.restarts.admission import ENFORCE
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.model import ReportModel
from tests import detection, image_registry
from tests.integration.helpers.commands import Home
from tests.integration.helpers.kubectl_program import kubectl  # noqa: F401
from tests.integration.helpers.local_clusters import make, provider_in

Json = dict[str, Any]
GOOD = list(yaml.safe_load_all(bundled("fixtures", "workloads", "restarts.yaml").read_text()))
MUTANTS = {
    m.name: m
    for m in mutants.load([bundled("fixtures", "mutants")]).values()
    if m.suite == "restarts"
}
CHECKS = [f"AVL-STA-00{number}" for number in range(1, 10)]


class Site(Home):
    """A cluster with the good set-up in the namespace ``good``, and each mutant in a namespace of its name."""

    cluster: Cluster
    registry: image_registry.Registry

    def moved(self, objects: list[Json], namespace: str) -> list[Json]:
        return json.loads(
            json.dumps(objects)
            .replace("shop", namespace)
            .replace("registry.example.com", self.registry.host)
        )

    def is_settled(self) -> bool:
        deployments, daemons = (
            self.cluster.resource("apps/v1", kind).list() for kind in ("Deployment", "DaemonSet")
        )
        return (
            all(d["status"].get("readyReplicas") == d["spec"]["replicas"] for d in deployments)
            and all(d["status"].get("numberReady") == 2 for d in daemons)
            and all(
                q["status"].get("hard") == q["spec"]["hard"]
                for q in self.cluster.resource("v1", "ResourceQuota").list()
            )
        )

    def observe(self, role_option: str, *options: str, provider: str = "context") -> ReportModel:
        """Run the checks with the role that `k8sha rbac` prints for the suite."""
        name = nonce("user")
        role = yaml.safe_load(
            CliRunner()
            .invoke(app, ["rbac", "--suite=availability", f"--name={name}", role_option])
            .stdout
        )
        binding = {
            "roleRef": {"kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "User", "name": name}],
        }
        self.cluster.apply(
            [role, merge(role, {"kind": "ClusterRoleBinding", "rules": None, **binding})]
        )
        config = yaml.safe_load(Path(self.cluster.state.kubeconfig).read_text())
        config["users"][0]["user"]["as"] = name
        (self.base / name).write_text(yaml.safe_dump(config))
        target = f"--cluster=prod={provider},kubeconfig={self.base / name}"
        done = self.run(
            "run", "availability", target, f"--check={','.join(CHECKS)}", f"--out={name}", *options
        )
        assert done.code != 2, done.stdout + done.stderr
        return reports.load([self.work / name / "record.jsonl"])

    def verdict(
        self, check: Any, namespace: str, ceiling: Impact, run: Run | None = None
    ) -> Verdict:
        return self.judged(check, namespace, ceiling, run).conclude()[0]

    def judged(self, check: Any, namespace: str, ceiling: Impact, run: Run | None = None) -> Judge:
        source, judge = self.cluster, Judge()
        cluster = Cluster(
            source.state,
            source.provider,
            run=run or source.guard.run,
            private=self.base,
            ceiling=ceiling,
        )
        check(restarts.Restarts(cluster, inventory.read(cluster, [namespace]), [namespace]), judge)
        return judge

    def rejection(self, pod: Json, namespace: str) -> str:
        try:
            self.cluster.resource("v1", "Pod").create(
                merge(pod, {"metadata": {"name": "new"}}), namespace, dry_run=True
            )
        except ApiError as error:
            return error.message
        return ""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    site = Site(tmp_path_factory.mktemp("restarts"))
    options = {"nodes": 2, "cpu": "2", "node_grace": 600, "audit": "none", "leader_elect": False}
    made = make(provider_in(site.base), site.base, "prod", ProcessId.own(), **options)
    try:
        with image_registry.serving() as site.registry:
            run = Run(id="owner", owner="test", expires=0)
            cluster = site.cluster = Cluster(made.state, made.provider, run=run, private=site.base)
            cluster.apply([obj for name in ("good", *MUTANTS) for obj in site.moved(GOOD, name)])
            eventually(site.is_settled, timeout=300)
            for name, mutant in MUTANTS.items():
                if changed := [obj for obj in mutant.changed(GOOD) if obj not in GOOD]:
                    cluster.apply(site.moved(changed, name))
                for obj in site.moved(
                    [o for o in GOOD if any(c.delete and c.fits(o) for c in mutant.patch)], name
                ):
                    meta = obj["metadata"]
                    cluster.resource(obj["apiVersion"], obj["kind"]).delete(
                        meta["name"], meta.get("namespace", "")
                    )
            eventually(site.is_settled, timeout=300)
            yield site
    finally:
        made.provider.delete(made.state)


@pytest.fixture(scope="module")
def model(site: Site) -> ReportModel:
    return site.observe("--secrets", f"--check-registry={site.registry.host}")


@pytest.mark.parametrize("name", MUTANTS)
def test_a_mutant_fails_only_its_check_while_its_pods_run(model: ReportModel, name: str) -> None:
    findings = [finding for finding in offenders(model) if f" {name}/" in finding.subject]
    assert {finding.check for finding in findings} == set(MUTANTS[name].checks)
    own = {
        result.name: [f for f in result.findings if f" {name}/" in f.subject]
        for result in model.results
    }
    detection.assert_detected(MUTANTS[name], own, {name: "shop"})


def test_the_good_set_up_passes(site: Site) -> None:
    model = site.observe("--secrets", "--namespace=good", f"--check-registry={site.registry.host}")
    assert {result.check: result.verdict for result in model.results} == dict.fromkeys(
        CHECKS, Verdict.PASSED
    )


def test_secrets_and_registries_need_their_options(site: Site) -> None:
    """Without the permission, a deleted Secret is unknown. Without the option, the registry gets no request."""
    site.registry.requests.clear()
    model = site.observe("--no-secrets", "--namespace=secret-deleted")
    verdicts = {
        r.check: r.verdict
        for r in (*model.results, *model.absent)
        if r.verdict is not Verdict.PASSED
    }
    assert verdicts == {
        "AVL-STA-002": "inconclusive",
        "AVL-STA-003": "inconclusive",
        "AVL-STA-009": "not evaluated",
    }
    assert site.registry.requests == []


def test_a_twin_has_the_findings_of_its_source_except_for_unread_secrets(
    site: Site, model: ReportModel
) -> None:
    namespaces = [f"--namespace={name}" for name in ("good", *MUTANTS)]
    copy = site.observe("--no-secrets", "--skip=AVL-STA-008", *namespaces, provider="twin")
    comparable = {CHECKS[0], *CHECKS[3:7]}
    expected = {(f.check, f.subject) for f in offenders(model) if f.check in comparable}
    assert {(f.check, f.subject) for f in offenders(copy)} == expected
    assert {r.check for r in copy.results if r.verdict is Verdict.INCONCLUSIVE} == set(CHECKS[1:3])


def test_the_run_does_not_remember_secret_values(site: Site) -> None:
    run = Run(id="reader", owner="test", expires=0)
    assert site.verdict(restarts.check_secrets, "good", Impact.OBSERVE, run) is Verdict.PASSED
    assert not run.secret_values
    assert list_keys(site.cluster.client, "Secret")[0]["data"] == {"password": ""}


@pytest.mark.parametrize(
    "name", ["pod-security-tightened", "quota-below-usage", "limit-range-raised", "policy-enforced"]
)
def test_the_server_rejects_the_pods_of_the_admission_mutants(site: Site, name: str) -> None:
    template = site.cluster.resource("apps/v1", "Deployment").get("orders", name)["spec"][
        "template"
    ]
    eventually(lambda: "forbidden" in site.rejection(template, name), timeout=120)
    assert site.rejection(template, "good") == ""
    check = (
        restarts.check_policies if name == "policy-enforced" else restarts.check_built_in_admission
    )
    assert site.verdict(check, name, Impact.REHEARSE) is Verdict.FAILED


def test_a_dry_run_decides_a_policy_that_cannot_be_evaluated(site: Site) -> None:
    namespace, *_, cron_job, policy, binding = site.moved(GOOD, "complex")
    binding["spec"]["validationActions"] = ["Deny"]
    for pattern, expected in (("^other$", Verdict.FAILED), ("^main$", Verdict.PASSED)):
        policy["spec"]["validations"] = [
            {"expression": f"object.spec.containers.all(c, c.name.matches('{pattern}'))"}
        ]
        site.cluster.apply([namespace, cron_job, policy, binding])
        assert (
            site.verdict(restarts.check_policies, "complex", Impact.OBSERVE)
            is Verdict.NOT_EVALUATED
        )
        eventually(
            lambda v=expected: (
                site.verdict(restarts.check_policies, "complex", Impact.REHEARSE) is v
            ),
            timeout=120,
        )


def test_a_computed_denial_is_shown_only_by_the_command_of_the_remedy(
    site: Site,
    kubectl: Path,  # noqa: F811
) -> None:
    *objects, policy, binding = site.moved(GOOD, "quoting")
    site.cluster.apply(objects)
    eventually(site.is_settled, timeout=300)
    binding["spec"]["validationActions"] = ["Deny"]
    rule = {
        "expression": "object.metadata.name.matches('^$')",
        "messageExpression": "'canary-' + request.namespace",
    }
    site.cluster.apply([merge(policy, {"spec": {"validations": [rule]}}), binding])

    def denials() -> list[Any]:
        findings = site.judged(restarts.check_policies, "quoting", Impact.REHEARSE).findings
        return [
            f
            for f in findings
            if f.verdict is Verdict.FAILED and f.subject.startswith("Deployment")
        ]

    (finding,) = eventually(denials, timeout=120)
    assert "canary" not in str(finding)
    env = {
        "PATH": f"{kubectl.parent}:{os.defpath}",
        "HOME": str(site.base),
        "KUBECONFIG": str(site.cluster.state.kubeconfig),
    }
    done = processes.run(
        ["sh", "-c", finding.remedy.split("`")[1]], env=env, timeout=120, check=False
    )
    assert "canary-quoting" in done.stderr


def test_the_remedy_of_a_terminating_claim_keeps_the_pod_and_its_volume(site: Site) -> None:
    name, claim_name = "rescued", "data-db-0"
    objects = {obj["kind"]: obj for obj in site.moved(GOOD, name)}
    volume = {"spec": {"claimRef": {"name": claim_name}, "persistentVolumeReclaimPolicy": "Delete"}}
    spec = {"serviceName": "db", "volumeClaimTemplates": [objects["PersistentVolumeClaim"]]}
    database = merge(
        objects["DaemonSet"], {"kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
    )
    pods, claims, volumes = (
        site.cluster.resource("v1", k) for k in ("Pod", "PersistentVolumeClaim", "PersistentVolume")
    )

    # The claim is bound first, so that the pod does not wait in the scheduler's queue of unschedulable pods.
    labels = database["spec"]["selector"]["matchLabels"]
    claim = merge(
        objects["PersistentVolumeClaim"], {"metadata": {"name": claim_name, "labels": labels}}
    )
    site.cluster.apply([objects["Namespace"], merge(objects["PersistentVolume"], volume), claim])
    eventually(lambda: claims.get(claim_name, name)["status"]["phase"] == "Bound", timeout=120)
    site.cluster.apply([database])

    def running() -> set[str]:
        return {
            pod["metadata"]["uid"] for pod in pods.list(name) if pod["status"]["phase"] == "Running"
        }

    original = eventually(running, timeout=300)
    claims.delete(claim_name, name)
    assert site.verdict(restarts.check_objects, name, Impact.OBSERVE) is Verdict.FAILED

    saved = claims.get(claim_name, name)
    volumes.patch(name, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    claims.patch(claim_name, {"metadata": {"finalizers": None}}, name)
    eventually(lambda: volumes.get(name)["status"]["phase"] == "Released", timeout=120)
    volumes.patch(name, {"spec": {"claimRef": {"uid": None}}})
    claims.create(
        {
            "metadata": {key: saved["metadata"][key] for key in ("name", "labels")},
            "spec": saved["spec"],
        },
        name,
    )

    eventually(lambda: claims.get(claim_name, name)["status"]["phase"] == "Bound", timeout=120)
    assert (running(), site.verdict(restarts.check_objects, name, Impact.OBSERVE)) == (
        original,
        Verdict.PASSED,
    )
    pods.delete("db-0", name)
    eventually(lambda: running() - original, timeout=120)
    assert claims.get(claim_name, name)["spec"]["volumeName"] == name


def _pod_variants() -> Iterator[Json]:
    """A restricted pod, with one change at a time."""
    context = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    container = {"name": "main", "image": "app", "securityContext": context}
    spec = {
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
    }
    shared = [
        *({"runAsNonRoot": value} for value in (False, None)),
        *({"runAsUser": value} for value in (0, 1)),
        *(
            {key: value}
            for key in ("seccompProfile", "appArmorProfile")
            for value in (None, {"type": "Unconfined"})
        ),
        *(
            {"seLinuxOptions": value}
            for value in ({"user": "u"}, {"type": "spc_t"}, {"type": "container_engine_t"})
        ),
    ]
    of_containers = [
        {"allowPrivilegeEscalation": None},
        {"allowPrivilegeEscalation": None, "privileged": True},
        {"capabilities": None},
        *({"capabilities": {"add": [name]}} for name in ("NET_BIND_SERVICE", "CHOWN", "NET_ADMIN")),
    ]
    container_changes = [
        *({"securityContext": change} for change in (*shared, *of_containers)),
        {"ports": [{"containerPort": 80, "hostPort": 80}]},
        {"livenessProbe": {"tcpSocket": {"host": "localhost", "port": 80}}},
    ]
    sysctls = (
        "kernel.msgmax",
        "net.ipv4.tcp_rmem",
        "net.ipv4.tcp_fin_timeout",
        "net.ipv4.tcp_syncookies",
    )
    volumes = (
        {"hostPath": {"path": "/"}},
        {"nfs": {"server": "nfs", "path": "/"}},
        {"emptyDir": {}},
    )
    bare = {"name": "bare", "image": "app"}
    for change in (
        *({"containers": [merge(container, change)]} for change in container_changes),
        *({"securityContext": change} for change in shared),
        *({"securityContext": {"sysctls": [{"name": name, "value": "1"}]}} for name in sysctls),
        *({"volumes": [{"name": "data", **volume}]} for volume in volumes),
        *({field: True} for field in ("hostNetwork", "hostPID", "hostIPC")),
        {"initContainers": [bare]},
        {
            "os": {"name": "windows"},
            "securityContext": {"seccompProfile": None},
            "containers": [bare],
        },
        {"hostUsers": False, "securityContext": {"runAsNonRoot": None, "runAsUser": 0}},
        {
            "hostUsers": False,
            "containers": [merge(container, {"securityContext": {"procMount": "Unmasked"}})],
        },
    ):
        yield {"metadata": {}, "spec": merge(spec, change)}
    yield {
        "metadata": {
            "annotations": {"container.apparmor.security.beta.kubernetes.io/main": "unconfined"}
        },
        "spec": spec,
    }


@pytest.mark.parametrize(
    ("level", "minor"), list(product(["baseline", "restricted"], [18, 22, 24, 29, 99]))
)
def test_pod_security_agrees_with_the_api_server(site: Site, level: str, minor: int) -> None:
    name, pods = f"{level}-{minor}", list(_pod_variants())
    labels = {ENFORCE: level, f"{ENFORCE}-version": f"v1.{minor}"}
    site.cluster.resource("v1", "Namespace").create({"metadata": {"name": name, "labels": labels}})
    eventually(lambda: "PodSecurity" in site.rejection(pods[-1], name), timeout=120)
    minor = min(minor, int(site.cluster.client.get("/version")["gitVersion"].split(".")[1]))
    for pod in pods:
        rejection = site.rejection(pod, name)
        assert not rejection or "PodSecurity" in rejection
        assert bool(pod_security.violations(pod, level, minor)) == bool(rejection), (pod, rejection)

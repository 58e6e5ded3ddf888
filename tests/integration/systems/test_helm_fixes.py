"""The folder that `k8sha fix --out` writes for a release works with the real Helm 3 and Helm 4."""

from __future__ import annotations

import base64
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.systems.helm import post_renderer
from tests.integration.helpers.commands import Home
from tests.integration.helpers.helm import find_helm

PASSWORD = "a-password-of-the-release"
CHECKS = ("AVL-PDB-001", "AVL-SPR-001", "AVL-WRK-003")
WORKLOADS = """
{{- range $name := list "api" "web" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- if eq $name "api" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
spec:
  replicas: 3
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      containers:
      - {name: logs, image: "example.com/logs:1"}
      - {name: main, image: "example.com/main:1", ports: [{name: http, containerPort: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec: {selector: {app: {{ $name }}}, ports: [{port: 80, targetPort: http}]}
{{- end }}
"""
OTHERS = f"""
apiVersion: v1
kind: Secret
metadata: {{name: login}}
stringData: {{password: {PASSWORD}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{name: idle}}
spec: {{minAvailable: 1, selector: {{matchLabels: {{old: label}}}}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{name: open}}
spec: {{podSelector: {{}}, ingress: [{{ports: [{{port: 80}}]}}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: settings}}
data:
  text: |
    ---
    metadata:
      helm.sh/hook: no
"""
HOOKS = """
{{- range $event := list "pre-upgrade" "post-upgrade" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: step
  annotations:
    "helm.sh/hook": {{ $event }}
data: {event: {{ $event }}, revision: "{{ $.Release.Revision }}"}
{{- end }}
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("helm"))
    try:
        done = home.run("up", "--cluster", "c=local,nodes=3,zones=3")
        assert done.code == 0, done.stderr
        yield home
    finally:
        home.run("down", "--all")


class User:
    """Has one version of Helm, and has installed the release `shop` in two namespaces."""

    def __init__(self, helm, major, home):
        self.major = major
        self.home = home
        self.cluster = home.kept("c", Impact.DISRUPT)
        self.namespaces = f"east{major}", f"west{major}"
        self.base = home.base / f"helm{major}"

        kubectl = Finder(Settings.from_environment(), DEFAULT_KUBERNETES).get("kubectl").path
        path = os.pathsep.join([str(helm.parent), str(Path(kubectl).parent), os.environ["PATH"]])
        self.env = {
            "PATH": path,
            "HOME": str(self.base),
            "TMPDIR": str(self.base / "tmp"),
            "KUBECONFIG": str(self.cluster.state.kubeconfig),
        }

        self.chart = self.base / "chart"
        (self.base / "tmp").mkdir(parents=True)
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 0.1.0}")
        for name, text in {"workloads": WORKLOADS, "others": OTHERS, "hooks": HOOKS}.items():
            (self.chart / "templates" / f"{name}.yaml").write_text(text)

        for namespace in self.namespaces:
            self.shell(f"helm install shop chart -n {namespace} --create-namespace", self.base)
        self.await_rollouts()

    def shell(self, line, folder):
        done = processes.run(["sh", "-c", line], env=self.env, cwd=folder, timeout=180, check=False)
        assert done.code == 0, done.stderr

    def upgrade(self, folder, options=""):
        """Runs the command that the folder's README gives for this version."""
        text = (folder / "README.txt").read_text()
        line = text.partition(f"With Helm {self.major}:")[2].strip().splitlines()[0]
        line = line.replace("CHART", commands.quote(self.chart)).replace("VERSION", "0.1.0")
        self.shell(f"{line} {options}", folder)

    def get(self, api_version, kind, namespace):
        objects = self.cluster.resource(api_version, kind).list(namespace)
        identity = {"apiVersion": api_version, "kind": kind}
        return {obj["metadata"]["name"]: obj | identity for obj in objects}

    def await_rollouts(self):
        for namespace in self.namespaces:
            self.shell(
                f"kubectl -n {namespace} rollout status deployment --timeout=150s", self.base
            )

    def failed_checks(self):
        kubeconfig = self.env["KUBECONFIG"]
        report = self.home.json(
            "run",
            *CHECKS,
            f"--cluster=c=context,kubeconfig={kubeconfig}",
            f"--namespace={','.join(self.namespaces)}",
        )
        return {check for problem in report["problems"] for check in problem["checks"]}


@pytest.fixture(scope="module", params=[3, 4], ids=["helm3", "helm4"])
def user(request):
    helm = find_helm(request.param)
    return User(helm, request.param, request.getfixturevalue("home"))


@pytest.fixture(scope="module")
def folders(user):
    """The folder of each release, after it was moved to a path with a space and used for an upgrade."""
    assert user.failed_checks() == set(CHECKS)
    written = user.home.json("fix", f"--out=fixes{user.major}")["folders"]
    assert len(written) == 2

    moved = {}
    for folder in written:
        namespace = folder["source"].split()[-1].partition("/")[0]
        moved[namespace] = user.base / "our repository" / namespace
        shutil.move(user.home.work / folder["path"], moved[namespace])

    with ThreadPoolExecutor() as pool:
        list(pool.map(user.upgrade, moved.values()))
    user.await_rollouts()
    return moved


def test_one_upgrade_of_each_release_resolves_all_of_its_findings(user, folders):
    eventually(lambda: not user.failed_checks(), what="the checks pass", timeout=120)
    for namespace in folders:
        budget = user.get("policy/v1", "PodDisruptionBudget", namespace)["web"]
        assert changes.managed_by(budget) == f"Helm release {namespace}/shop"


def test_hooks_run_and_other_objects_stay_as_they_are(user, folders):
    for namespace in folders:
        maps = user.get("v1", "ConfigMap", namespace)
        assert maps["step"]["data"] == {"event": "post-upgrade", "revision": "2"}
        assert maps["settings"]["data"]["text"] == "---\nmetadata:\n  helm.sh/hook: no\n"

        pod = user.get("apps/v1", "Deployment", namespace)["web"]["spec"]["template"]["spec"]
        assert [container["name"] for container in pod["containers"]] == ["logs", "main"]


def test_no_secret_is_left_behind(user, folders):
    assert list((user.base / "tmp").iterdir()) == []
    for folder in folders.values():
        text = "".join(path.read_text() for path in folder.iterdir())
        assert PASSWORD not in text
        assert base64.b64encode(PASSWORD.encode()).decode() not in text


def test_one_folder_serves_several_commands_at_once(user, folders):
    folder = folders[user.namespaces[0]]

    def render(number):
        manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"n{number}"}}
        done = processes.run(
            [folder / "post-renderer"],
            env=user.env,
            stdin=yaml.safe_dump(manifest).encode(),
            timeout=60,
        )
        objects = filter(None, yaml.safe_load_all(done.stdout))
        return [obj["metadata"]["name"] for obj in objects if obj["kind"] == "ConfigMap"]

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(render, range(4))) == [[f"n{number}"] for number in range(4)]


def test_a_later_folder_keeps_the_earlier_fixes_and_takes_each_kind_of_change(user, folders):
    """The changes are computed from live objects, to which the API server has added defaults."""
    namespace = user.namespaces[0]
    budgets = user.get("policy/v1", "PodDisruptionBudget", namespace)
    policy = user.get("networking.k8s.io/v1", "NetworkPolicy", namespace)["open"]
    service = user.get("v1", "Service", namespace)["web"]
    narrowed = [{"from": [{"podSelector": {}}]}]
    operations = [
        {"op": "test", "path": "/spec/ingress", "value": policy["spec"]["ingress"]},
        {"op": "replace", "path": "/spec/ingress", "value": narrowed},
    ]
    selector = {"matchLabels": {"old": None, "new": "label"}}
    later = [
        changes.patch(policy, operations, "json"),
        changes.patch(service, {"spec": {"ports": [{"port": 80, "targetPort": 8080}]}}),
        changes.patch(budgets["idle"], {"spec": {"selector": selector}}, "merge"),
        changes.delete(user.get("v1", "ConfigMap", namespace)["settings"]),
    ]

    folder = user.base / "later" / "folder"
    folder.mkdir(parents=True)
    for name, text in post_renderer.files(post_renderer.Release(namespace, "shop"), later).items():
        (folder / name).write_text(text)
    (folder / "post-renderer").chmod(0o755)
    earlier = commands.quote(folders[namespace] / "post-renderer")
    user.upgrade(folder, f"--post-renderer-args={earlier}")

    budgets = user.get("policy/v1", "PodDisruptionBudget", namespace)
    assert sorted(budgets) == ["api", "idle", "web"]
    assert budgets["idle"]["spec"]["selector"] == {"matchLabels": {"new": "label"}}
    assert "settings" not in user.get("v1", "ConfigMap", namespace)

    policy = user.get("networking.k8s.io/v1", "NetworkPolicy", namespace)["open"]
    assert policy["spec"]["ingress"] == narrowed
    [port] = user.get("v1", "Service", namespace)["web"]["spec"]["ports"]
    assert port["targetPort"] == 8080

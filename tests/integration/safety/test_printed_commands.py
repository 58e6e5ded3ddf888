"""The printed commands touch exactly their objects, whatever the names: a real shell, kubectl and API server.

Every command gets ``--dry-run=server``. kubectl's log of its requests shows what it would have changed.
"""

from __future__ import annotations

import json
import os
import re
import shutil
from itertools import cycle
from urllib.parse import unquote

import pytest
import yaml

from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.fix import Change
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.core.text import printable
from pytest_k8sha.results.fixes.fix_plan import Target
from tests.hostile_names import names
from tests.integration.helpers.commands import Home

RBAC = "rbac.authorization.k8s.io/v1"
LABEL = "test.k8sha.dev/hostile-names"
NAMES = names(10, int(os.environ.get("K8SHA_TEST_SEED", "0")))
BYSTANDERS = ["a", "b", "ab", "ran", "touch"]
"""What is left of the names if a shell splits them, or drops a character."""
CONTEXT = "-it's  $(touch ran)\t`x`"
CLUSTER_PATH = f"/apis/{RBAC}/clusterrolebindings"
NAMESPACED_PATH = f"/apis/{RBAC}/namespaces/default/rolebindings"
DRY_RUN = """#!/bin/sh
case "$*" in *' get namespace kube-system '*) exec "$REAL_KUBECTL" "$@" ;; esac
exec "$REAL_KUBECTL" "$@" --dry-run=server -v=6
"""
WRITE = re.compile(r'\b(DELETE|PATCH|POST|PUT)"? (?:url=")?https://[^/]+(/[^\s"?]*)')


def binding(name, *, namespaced=False, user="nobody"):
    return {
        "apiVersion": RBAC,
        "kind": "RoleBinding" if namespaced else "ClusterRoleBinding",
        "metadata": {
            "name": name,
            "labels": {LABEL: "true"},
            **({"namespace": "default"} if namespaced else {}),
        },
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "User", "name": user}],
    }


class Shell:
    """Runs scripts in an empty folder, with a kubectl that only makes dry runs."""

    def __init__(self, folder, kubeconfig):
        program = Finder(Settings.from_environment(), DEFAULT_KUBERNETES).look("kubectl")
        self.real = str(program.path if program else shutil.which("kubectl") or "")
        assert self.real, "there is no kubectl: run `k8sha doctor --prepare`"
        self.kubeconfig, self.work = kubeconfig, folder / "work"
        self.work.mkdir()
        (folder / "kubectl").write_text(DRY_RUN)
        (folder / "kubectl").chmod(0o755)
        self.env = {
            **os.environ,
            "PATH": f"{folder}{os.pathsep}{os.environ['PATH']}",
            "REAL_KUBECTL": self.real,
        }
        self.env |= {"KUBECONFIG": str(kubeconfig), "KUBECACHEDIR": str(folder / "cache")}

    def kubectl(self, *arguments, stdin=b""):
        processes.run([self.real, *arguments], stdin=stdin, env=self.env, timeout=120)

    def create(self, objects):
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.kubectl("create", "--validate=false", "-f", "-", stdin=manifest.encode())

    def writes(self, script):
        """Returns the method and path of each request that would have changed an object."""
        done = processes.run(
            ["sh", "-ec", script], env=self.env, cwd=self.work, timeout=120, check=False
        )
        assert (done.code, list(self.work.iterdir())) == (0, []), f"{script}\n{done.stderr[-2000:]}"
        return [(method, unquote(path)) for method, path in WRITE.findall(done.stderr)]


@pytest.fixture
def shell(local_cluster, tmp_path):
    shell = Shell(tmp_path, local_cluster.kubeconfig)
    yield shell
    for path in (CLUSTER_PATH, NAMESPACED_PATH):
        shell.kubectl("delete", "--raw", f"{path}?labelSelector={LABEL}")


def shapes(name):
    """The other commands for a name, each with the one request that it must send."""
    metadata = {"metadata": {"annotations": {"note": name}}}
    patches = {
        "strategic": metadata,
        "merge": metadata,
        "json": [{"op": "add", "path": "/subjects/0/name", "value": name}],
    }
    path, new = f"{NAMESPACED_PATH}/{name}", f"{name}-new"
    return [
        (Change("delete", RBAC, "RoleBinding", name, "default"), ("DELETE", path)),
        *(
            (Change("patch", RBAC, "RoleBinding", name, "default", body, kind), ("PATCH", path))
            for kind, body in patches.items()
        ),
        (
            Change("create", RBAC, "RoleBinding", new, "default", binding(new, namespaced=True)),
            ("POST", NAMESPACED_PATH),
        ),
    ]


def test_each_command_touches_exactly_its_object(shell, tmp_path):
    """Each name is deleted at cluster scope, and gets one of the other commands. The context and the path of the
    kubeconfig are hostile too."""
    shell.create(
        [
            binding(name, namespaced=scope)
            for name in {*NAMES, *BYSTANDERS}
            for scope in (False, True)
        ]
    )
    config = yaml.safe_load(shell.kubeconfig.read_text())
    config["contexts"][0]["name"] = CONTEXT
    kubeconfig = tmp_path / "my config; touch ran"
    kubeconfig.write_text(json.dumps(config))
    target = Target("prod", CONTEXT, str(kubeconfig))
    for name, index in zip(NAMES, cycle(range(len(shapes(""))))):
        deletion = (
            Change("delete", RBAC, "ClusterRoleBinding", name),
            ("DELETE", f"{CLUSTER_PATH}/{name}"),
        )
        for change, request in (deletion, shapes(name)[index]):
            line = printable(target.command(change))
            assert shell.writes(line) == [request], line


def test_the_output_of_fix_and_its_script_delete_only_the_reported_bindings(shell, tmp_path):
    exposed = ["--all", "-n=kube-system", "a\ntouch ran", "`touch ran`'", "a\0b"]
    shell.create(
        [*(binding(name, user="system:anonymous") for name in exposed), *map(binding, BYSTANDERS)]
    )
    home = Home(tmp_path / "home")
    home.run(
        "run",
        "TEN-ACC-011",
        "TEN-ACC-008",
        "TEN-ACC-001",
        "--cluster",
        f"prod=context,kubeconfig={shell.kubeconfig}",
        "--out",
        "out",
    )
    printed = home.run("fix", "--record=out").stdout
    home.run("fix", "--record=out", "--out=fixes")
    for script in (printed, (home.work / "fixes/prod/apply.sh").read_text()):
        assert sorted(shell.writes(script)) == sorted(
            ("DELETE", f"{CLUSTER_PATH}/{name}") for name in exposed
        ), script

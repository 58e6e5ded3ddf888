"""A kubeconfig gives k8sha the identity that it gives ``kubectl``."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.guard import Guard
from tests.integration.helpers import login_server
from tests.integration.helpers.kubectl_program import kubectl  # noqa: F401

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

CASES = yaml.safe_load(Path(__file__, "..", "..", "data", "kubeconfigs.yaml").resolve().read_text())
V1 = "client.authentication.k8s.io/v1"
LOGIN = """#!/bin/sh
cd "$(dirname "$0")" && echo "$(printf %s "$KUBERNETES_EXEC_INFO")" >> infos
number=$(wc -l < infos)
sed "s/NUMBER/$((number))/" answer
exit EXITS
"""
CREDENTIALS = "/var/run/secrets/kubernetes.io/serviceaccount"
NAMESPACE = ("unshare", "--map-root-user", "--mount")
INSIDE = f"""mount -t tmpfs none /var/run && mkdir -p {CREDENTIALS} && cp "$0"/* {CREDENTIALS} && exec "$@" """
"""A shell's words for a program in a mount namespace of its own, where the files of a folder are a pod's."""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[login_server.Servers]:
    with login_server.running(tmp_path_factory.mktemp("servers")) as running:
        yield running


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["case"].replace(" ", "-"))
def test_both_ask_as_the_same(
    case: dict[str, Any],
    kubectl: Path,  # noqa: F811
    servers: login_server.Servers,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Given one kubeconfig, both ask the same address in the same way, with the same identity and certificate; or both
    refuse, send nothing, and name the same cause."""
    missing = [tool for tool in ("script", "unshare") if not shutil.which(tool)]
    if missing and {"inside", "types"} & set(case):
        pytest.skip(f"there is no {' and no '.join(missing)}")
    if "inside" in case and processes.run([*NAMESPACE, "true"], timeout=10, check=False).code:
        pytest.skip(
            "this machine makes no mount namespace, in which a folder could pass for a pod's"
        )
    results = {}
    for name in ("kubectl", "k8sha"):
        folder = tmp_path / name
        env = prepare(case, folder, servers.words)
        with monkeypatch.context() as patch:
            patch.chdir(folder)
            refusal = (
                by_kubectl(case, kubectl, env)
                if name == "kubectl"
                else by_k8sha(case, folder, env, patch)
            )
        requests, others = servers.recorder.taken()
        counted = [
            request
            for request in requests
            if case.get("requests", 1) == 1 or "/configmaps/" in request["path"]
        ]
        infos = folder / "infos"
        infos = sorted(set(infos.read_text().splitlines())) if infos.exists() else []
        results[name] = (
            refusal,
            in_order(counted),
            sorted(set(others)),
            [json.loads(info) for info in infos],
        )
    theirs, ours = results["kubectl"], results["k8sha"]
    assert ours[1:] == theirs[1:], (ours[0], theirs[0])
    if "refused" in case:
        assert re.search(case["refused"], theirs[0], re.IGNORECASE)
        assert re.search(case["refused"], ours[0], re.IGNORECASE)
    else:
        assert (theirs[0], ours[0]) == ("", "")
        assert len(ours[1]) == case.get("requests", 1)


def prepare(case: Mapping[str, Any], folder: Path, words: Mapping[str, str]) -> dict[str, str]:
    """Writes the files of a case; returns the environment of those who are to read them."""
    words = {**words, "FOLDER": str(folder)}

    def spelled(text: str) -> str:
        return re.sub(rf"\b({'|'.join(words)})\b", lambda match: words[match[0]], text)

    def write(name: str, text: str, encoding: str = "utf-8") -> None:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text.encode(encoding))
        (folder / name).chmod(0o755)

    user = dict(case.get("user") or {})
    if "exec" in case:
        plugin = {
            "apiVersion": V1,
            "command": "./login",
            "interactiveMode": "Never",
            **case["exec"],
        }
        user["exec"] = {key: value for key, value in plugin.items() if value is not None}
        status = json.loads(
            json.dumps(case.get("answers", {})),
            object_hook=lambda o: {k: spelled(v) for k, v in o.items()},
        )
        answer = {
            "apiVersion": user["exec"]["apiVersion"],
            "kind": "ExecCredential",
            "status": status,
        }
        write("answer", json.dumps(answer))
        write("login", LOGIN.replace("EXITS", str(case.get("exits", 0))))
    cluster = {
        "server": "https://SERVER",
        "certificate-authority-data": "CA_DATA",
        **case.get("cluster", {}),
    }
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "clusters": [
            {
                "name": "k",
                "cluster": {key: value for key, value in cluster.items() if value is not None},
            }
        ],
        "users": [{"name": "u", "user": user}],
    }
    if "user" in case or "exec" in case or "text" in case:
        text = case.get("text") or yaml.safe_dump(config, allow_unicode=True)
        write(
            ".kube/config" if case.get("home") else "config",
            spelled(text),
            case.get("encoding", "utf-8"),
        )
    for name, text in case.get("files", {}).items():
        write(name, spelled(text))
    # Without a server in its kubeconfig, kubectl asks another port of this machine, or the one named here.
    env = {
        "HOME": str(folder),
        "PATH": os.environ["PATH"],
        "KUBERNETES_MASTER": f"http://{words['SERVER']}",
    }
    if not case.get("home"):
        env["KUBECONFIG"] = os.pathsep.join(case.get("load", ["config"]))
    if "inside" in case:
        write("pod/ca.crt", words["CA_PEM"])
        write("pod/token", case["inside"]["token"])
        host, _, port = words["SERVER"].partition(":")
        env |= {"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}
    return env | {name: spelled(value) for name, value in case.get("env", {}).items()}


def by_kubectl(case: Mapping[str, Any], kubectl: Path, env: Mapping[str, str]) -> str:  # noqa: F811
    """Its complaint; empty when it was answered."""
    names = [f"n{number}" for number in range(case.get("requests", 1))]
    arguments = ["get", "--raw", "/version"] if len(names) == 1 else ["get", "configmap", *names]
    return run(case, [kubectl, *arguments], env)


def run(case: Mapping[str, Any], argv: list[Any], env: Mapping[str, str]) -> str:
    """Runs a program where the case has it run: as in a pod, on a terminal, or without either."""
    if "inside" in case:
        argv = [*NAMESPACE, "sh", "-c", INSIDE, "pod", *argv]
    if "types" in case:
        argv = ["script", "-qec", shlex.join(map(str, argv)), "/dev/null"]
    done = processes.run(
        argv, timeout=60, env=env, check=False, stdin=case.get("types", "").encode()
    )
    return done.stdout + done.stderr if done.code else ""


def by_k8sha(
    case: Mapping[str, Any], folder: Path, env: Mapping[str, str], patch: pytest.MonkeyPatch
) -> str:
    """Its complaint. It runs in this process, as that is quicker, unless the case is about another place."""
    if {"inside", "types"} & set(case):
        path = os.pathsep.join([os.environ.get("PYTHONPATH", ""), str(Path(__file__).parents[3])])
        return run(case, [sys.executable, "-m", __name__], {**env, "PYTHONPATH": path})
    for name in {*os.environ} - {*env, "PYTHONPATH", "K8SHA_TEST_REFUSED", "PYTEST_CURRENT_TEST"}:
        patch.delenv(name)
    for name, value in env.items():
        patch.setenv(name, value)
    return ask(folder, case.get("requests", 1))


def ask(folder: Path, requests: int = 1) -> str:
    """Sends requests with the identity that the environment names; returns why there is no answer."""
    try:
        context = kubeconfig.load()
        guard = Guard("c", Impact.OBSERVE, Run("run-1", "me", 0), look=lambda _: None)
        private = folder / "private"
        client = Client(context.connector(private), guard=guard, private=private)
        for number in range(requests):
            client.get(
                "/version" if requests == 1 else f"/api/v1/namespaces/default/configmaps/n{number}"
            )
    except K8shaError as error:
        return str(error)
    return ""


def in_order(requests: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The requests, with the numbers of a plugin's calls counted from the first of them."""
    numbers: dict[str, str] = {}
    text = json.dumps(requests)
    return json.loads(
        re.sub(
            r"Bearer T(\d+)",
            lambda m: numbers.setdefault(m[0], f"Bearer number {len(numbers)}"),
            text,
        )
    )


if __name__ == "__main__":
    sys.exit(ask(Path.cwd()) or None)

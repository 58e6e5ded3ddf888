"""Argo CD and Flux as processes of this machine, and a Git server on loopback."""

from __future__ import annotations

import json
import os
import subprocess  # noqa: TID251 - a pack file is not text
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar

import yaml

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers.federation_rig import (
    Fleet,
    encoded,
    free_port,
    kept_fleet,
    obj,
    real_crds,
)
from tests.integration.helpers.tenant_operators import loopback_only
from tests.third_party import program

ARGO, KUSTOMIZE, SOURCE = (
    "argoproj.io/v1alpha1",
    "kustomize.toolkit.fluxcd.io/v1",
    "source.toolkit.fluxcd.io/v1",
)
TIMEOUT = 300


class Repository:
    """A repository that `git http-backend` serves."""

    def __init__(self, folder: Path, port: int) -> None:
        self.folder, self.url, self.revision = folder, f"http://127.0.0.1:{port}/{folder.name}", ""
        folder.mkdir()
        self._git("init", "--initial-branch=main")

    def _git(self, *words: str) -> str:
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
        env = {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": os.devnull}
        return processes.run(
            [program("git"), *identity, *words], cwd=self.folder, env=env, timeout=60
        ).stdout.strip()

    def commit(self, folders: Mapping[str, Sequence[Object]], **kustomization: Any) -> None:
        for name, objects in folders.items():
            (self.folder / name).mkdir(exist_ok=True)
            (self.folder / name / "objects.yaml").write_text(yaml.safe_dump_all(objects))
            content = {"resources": ["objects.yaml"], **kustomization}
            (self.folder / name / "kustomization.yaml").write_text(yaml.safe_dump(content))
        self._git("add", "--all")
        self._git("commit", "--allow-empty", "--message=Change the manifests")
        self.revision = self._git("rev-parse", "HEAD")


@contextmanager
def git_server(base: Path) -> Iterator[Repository]:
    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_: Any) -> None:
            """The controllers poll."""

        def do_GET(self) -> None:
            path, _, query = self.path.partition("?")
            env = {
                "GIT_PROJECT_ROOT": str(base),
                "GIT_HTTP_EXPORT_ALL": "1",
                "PATH": os.environ["PATH"],
            }
            env |= {"PATH_INFO": path, "QUERY_STRING": query, "REQUEST_METHOD": self.command}
            env |= {"CONTENT_TYPE": self.headers.get("Content-Type", "")}
            env |= {"HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", "")}
            request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            command = [program("git"), "http-backend"]
            answer = subprocess.run(
                command, input=request, env=env, capture_output=True, timeout=60, check=False
            )
            head, _, body = answer.stdout.partition(b"\r\n\r\n")
            headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
            self.send_response(int(headers.pop("Status", "200")[:3]))
            for name, value in {**headers, "Content-Length": str(len(body))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def do_POST(self) -> None:
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield Repository(base / "shop.git", server.server_port)
        finally:
            server.shutdown()


class Tool(ABC):
    """An installation on the hub, which knows the other clusters of the fleet."""

    name: ClassVar[str]
    namespace: ClassVar[str]
    programs: ClassVar[Sequence[str]]
    kind: ClassVar[tuple[str, str]]
    """What deploys one folder."""

    def __init__(self, fleet: Fleet, repository: Repository, crds: Sequence[Object]) -> None:
        self.fleet, self.repository, self.hub = fleet, repository, fleet.hub
        self.hub.await_kinds(
            self.hub.apply([obj("v1", "Namespace", self.namespace), *crds])[1:], TIMEOUT
        )
        self.members = [name for name in fleet.clusters if name != "hub"]
        self.env = {"PATH": os.environ["PATH"], "TMPDIR": str(fleet.home.base / "controllers")}
        Path(self.env["TMPDIR"]).mkdir()
        repository.commit({})
        self.install()

    @classmethod
    @abstractmethod
    def crds(cls) -> list[Object]: ...

    @abstractmethod
    def install(self) -> None: ...

    @abstractmethod
    def source(self, path: str) -> Object:
        """Returns the ``source`` of a federation plan."""

    @abstractmethod
    def release(self, name: str, **spec: Any) -> Object:
        """Returns the object that deploys a folder to the hub's namespace of that name, prunes, and undoes drift."""

    @abstractmethod
    def reconcile(self, *names: str) -> None:
        """Returns once the tool has tried to apply the last commit to each release."""

    def start_sync(self, name: str, objects: Sequence[Object], **kustomization: Any) -> None:
        """Commits the objects and creates their release, without waiting for the result."""
        self.repository.commit({name: objects}, **kustomization)
        self.hub.apply([obj("v1", "Namespace", name), self.release(name)])

    def get(self, name: str) -> Object:
        return self.hub.resource(*self.kind).get(name, self.namespace)


class ArgoCD(Tool):
    """The repo server, the application controller and the ApplicationSet controller, with their default features."""

    name, namespace, kind = "argo-cd", "argocd", (ARGO, "Application")
    programs = ("argocd", "kustomize", "redis-server")

    @classmethod
    def crds(cls) -> list[Object]:
        return real_crds("argo-cd")

    def install(self) -> None:
        config = yaml.safe_load(Path(self.hub.state.kubeconfig).read_text())
        config["contexts"][0]["context"]["namespace"] = self.namespace
        (kubeconfig := self.fleet.home.base / "argocd-kubeconfig").write_text(json.dumps(config))
        self.env |= {
            "KUBECONFIG": str(kubeconfig),
            "ARGOCD_FAKE_IN_CLUSTER": "true",
            "ARGOCD_GPG_ENABLED": "false",
        }
        self.env |= {"ARGOCD_ASK_PASS_SOCK": f"@{nonce('ask-pass')}"}
        everything = {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": "*"}]}
        everything["clusterResourceWhitelist"] = [{"group": "*", "kind": "*"}]
        key = obj(
            "v1",
            "Secret",
            "argocd-secret",
            self.namespace,
            data={"server.secretkey": encoded(nonce("key"))},
        )
        key["metadata"]["labels"] = {"app.kubernetes.io/part-of": "argocd"}
        self.configure({})
        self.hub.apply([key, obj(ARGO, "AppProject", "default", self.namespace, spec=everything)])
        for name in self.members:
            self.register(name)
        redis, self._port = free_port(), free_port()
        self.fleet.spawn(
            "redis",
            [program("redis-server"), "--bind", "127.0.0.1", "--port", str(redis), "--save", ""],
        )
        cache = f"--redis=127.0.0.1:{redis}"
        listeners = (
            "--address=127.0.0.1",
            f"--port={self._port}",
            "--metrics-address=127.0.0.1",
            "--metrics-port=0",
        )
        self._start("repo-server", cache, *listeners)
        self._start(
            "application-controller",
            cache,
            f"--repo-server=127.0.0.1:{self._port}",
            "--metrics-port=0",
        )
        self.start_application_sets()

    def configure(self, settings: Mapping[str, str]) -> None:
        config = obj("v1", "ConfigMap", "argocd-cm", self.namespace, data=dict(settings))
        config["metadata"]["labels"] = {"app.kubernetes.io/part-of": "argocd"}
        self.hub.apply([config])

    def register(self, name: str) -> None:
        token, authority = self.fleet.credentials(name)
        config = json.dumps({"bearerToken": token, "tlsClientConfig": {"caData": authority}})
        fields = {"name": name, "server": self.fleet.clusters[name].client.server, "config": config}
        secret = obj(
            "v1",
            "Secret",
            name,
            self.namespace,
            data={key: encoded(text) for key, text in fields.items()},
        )
        secret["metadata"]["labels"] = {
            "argocd.argoproj.io/secret-type": "cluster",
            "environment": "production",
        }
        self.hub.apply([secret])

    def start_application_sets(self, *flags: str) -> None:
        listeners = (f"--{name}-addr=127.0.0.1:0" for name in ("metrics", "probe", "webhook"))
        self._start(
            "applicationset-controller",
            f"--argocd-repo-server=127.0.0.1:{self._port}",
            *listeners,
            *flags,
        )

    def _start(self, component: str, *flags: str) -> None:
        self.fleet.spawn(
            component,
            [program("argocd"), *flags],
            ARGOCD_BINARY_NAME=f"argocd-{component}",
            **self.env,
        )

    def source(self, path: str) -> Object:
        return {"repository": self.repository.url, "path": path}

    def release(self, name: str, **spec: Any) -> Object:
        policy = {
            "automated": {"prune": True, "selfHeal": True},
            "retry": {"limit": 0},
            **spec.pop("syncPolicy", {}),
        }
        defaults = {
            "project": "default",
            "source": {"repoURL": self.repository.url, "path": name, "targetRevision": "main"},
            "destination": {"name": "in-cluster", "namespace": name},
        }
        return obj(
            *self.kind, name, self.namespace, spec={**defaults, "syncPolicy": policy, **spec}
        )

    def reconcile(self, *names: str) -> None:
        refresh, revision = "argocd.argoproj.io/refresh", self.repository.revision

        def is_done(application: Object) -> bool:
            status = application.get("status", {})
            if application.get("operation") or refresh in application["metadata"].get(
                "annotations", {}
            ):
                return False
            source = application["spec"]["source"]
            synced = value_at(status, "operationState.syncResult") or {}
            is_tried = (synced.get("revision"), synced.get("source")) == (revision, source)
            has_ended = value_at(status, "operationState.phase") in {"Succeeded", "Failed", "Error"}
            is_synced = (value_at(status, "sync.revision"), value_at(status, "sync.status")) == (
                revision,
                "Synced",
            )
            return is_synced or (is_tried and has_ended)

        for name in names:
            body = {"metadata": {"annotations": {refresh: "normal"}}}
            eventually(lambda name=name: self.get(name), what=f"{name} exists", timeout=TIMEOUT)
            self.hub.resource(*self.kind).patch(name, body, self.namespace)
        _await(self, names, is_done)


class Flux(Tool):
    """source-controller and kustomize-controller, with the CRDs that the command `flux` prints."""

    name, namespace, kind = "flux", "flux-system", (KUSTOMIZE, "Kustomization")
    programs = ("flux", "source-controller", "kustomize-controller")

    @classmethod
    def crds(cls) -> list[Object]:
        command = [
            program("flux"),
            "install",
            "--export",
            "--components=source-controller,kustomize-controller",
        ]
        objects = yaml.load_all(processes.run(command, timeout=120).stdout, yaml.CSafeLoader)
        return [each for each in objects if each and each["kind"] == "CustomResourceDefinition"]

    def install(self) -> None:
        for name in self.members:
            self.register(name)
        spec = {"url": self.repository.url, "ref": {"branch": "main"}, "interval": "10m"}
        self.hub.apply([obj(SOURCE, "GitRepository", "shop", self.namespace, spec=spec)])
        address, storage = f"127.0.0.1:{free_port()}", self.fleet.home.base / "artifacts"
        storage.mkdir()
        flags = {
            "source-controller": [
                f"--storage-path={storage}",
                *(f"--storage-{a}={address}" for a in ("addr", "adv-addr")),
            ],
            "kustomize-controller": [],
        }
        for name, arguments in flags.items():
            argv = [
                program(name),
                "--metrics-addr=127.0.0.1:0",
                "--health-addr=127.0.0.1:0",
                *arguments,
            ]
            self.fleet.spawn(name, argv, KUBECONFIG=str(self.hub.state.kubeconfig), **self.env)
        self.reconcile()

    def register(self, name: str) -> None:
        kubeconfig = encoded(Path(self.fleet.clusters[name].state.kubeconfig).read_text())
        self.hub.apply(
            [obj("v1", "Secret", f"{name}-kubeconfig", self.namespace, data={"value": kubeconfig})]
        )

    def source(self, path: str) -> Object:
        return {"repository": "shop", "path": path}

    def release(self, name: str, **spec: Any) -> Object:
        defaults = {"interval": "10m", "prune": True, "path": name, "targetNamespace": name}
        source = {"kind": "GitRepository", "name": "shop"}
        return obj(*self.kind, name, self.namespace, spec={**defaults, "sourceRef": source, **spec})

    def reconcile(self, *names: str) -> None:
        request, revision = nonce("request"), f"main@sha1:{self.repository.revision}"
        body = {"metadata": {"annotations": {"reconcile.fluxcd.io/requestedAt": request}}}
        sources = self.hub.resource(SOURCE, "GitRepository")
        sources.patch("shop", body, self.namespace)
        eventually(
            lambda: sources.get("shop", self.namespace),
            what="the commit is fetched",
            accept=lambda source: value_at(source, "status.artifact.revision") == revision,
            describe=lambda source: str(source.get("status")),
            timeout=TIMEOUT,
        )

        def is_done(release: Object) -> bool:
            status = release.get("status", {})
            is_tried = (
                status.get("lastHandledReconcileAt"),
                status.get("lastAttemptedRevision"),
            ) == (
                request,
                revision,
            )
            return is_tried and condition(release, "Ready").get("status") in {"True", "False"}

        for name in names:
            self.hub.resource(*self.kind).patch(name, body, self.namespace)
        _await(self, names, is_done)


def _await(tool: Tool, names: Sequence[str], is_done: Any) -> None:
    eventually(
        lambda: [
            each
            for each in tool.hub.resource(*tool.kind).list()
            if name_of(each) in names and not is_done(each)
        ],
        what="the releases are reconciled",
        accept=lambda pending: not pending,
        describe=lambda pending: json.dumps(
            {name_of(each): each.get("status") for each in pending}
        ),
        timeout=TIMEOUT,
    )


@contextmanager
def installed(tool: type[Tool], base: Path, only: Object | None = None) -> Iterator[Tool]:
    """Runs in a network namespace, because the application controller serves its metrics on every address."""
    for name in ("git", *tool.programs):
        program(name)
    crds = tool.crds()
    with loopback_only(), kept_fleet(base, only=only) as fleet, git_server(base) as repository:
        yield tool(fleet, repository, crds)

"""A hub and two members as local clusters, and Karmada's control plane as processes of this machine."""

from __future__ import annotations

import base64
import json
import signal
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.spec import from_file
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.engines import take
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from tests.integration.helpers.commands import Home
from tests.third_party import data, program

MEMBERS = ("east", "west")
HUB_CONTROLLERS = "controllers=namespace,garbagecollector,serviceaccount,serviceaccount-token,root-ca-cert-publisher"
"""A Deployment on Karmada's hub is a template, which no controller may act on."""
COMPONENTS = ("aggregated-apiserver", "webhook", "controller-manager", "scheduler")
UNUSED_CONTROLLERS = (
    "unifiedAuth federatedHorizontalPodAutoscaler cronFederatedHorizontalPodAutoscaler multiclusterservice "
    "endpointsliceCollect endpointsliceDispatch remedy agentcsrapproving"
)
QUICK_DETECTION = (
    "--cluster-status-update-frequency=1s",
    "--cluster-failure-threshold=5s",
    "--cluster-success-threshold=2s",
)
"""The defaults are 10, 30 and 30 seconds."""
WEBHOOKS = {
    "mutate-propagationpolicy": ("policy", "propagationpolicies"),
    "mutate-overridepolicy": ("policy", "overridepolicies"),
    "mutate-resourcebinding": ("work", "resourcebindings"),
    "mutate-work": ("work", "works"),
    "validate-propagationpolicy": ("policy", "propagationpolicies"),
    "validate-overridepolicy": ("policy", "overridepolicies"),
    "validate-clustertaintpolicy": ("policy", "clustertaintpolicies"),
}


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def obj(api_version: str, kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def real_crds(name: str) -> list[Object]:
    return [
        crd for crd in yaml.load_all(data(f"crds/{name}.yaml").read_text(), yaml.CSafeLoader) if crd
    ]


def open_crd(group: str, kind: str, scope: str) -> Object:
    """A kind that is not in the test data, without its schema."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {
        "name": "v1alpha1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": schema,
    }
    spec = {
        "group": group,
        "scope": scope,
        "names": {"kind": kind, "plural": f"{kind.lower()}s"},
        "versions": [version],
    }
    return obj(
        "apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{kind.lower()}s.{group}", spec=spec
    )


@dataclass
class Fleet:
    """Kept clusters, and the programs that run next to them."""

    home: Home
    clusters: dict[str, Cluster]
    programs: dict[str, processes.Program] = field(default_factory=dict)

    @property
    def hub(self) -> Cluster:
        return self.clusters["hub"]

    def start(self, name: str, *arguments: str) -> None:
        """Starts or restarts a program from PATH. Its proxy for other hosts is a closed port of this machine."""
        self.spawn(name, [program(name), f"--kubeconfig={self.hub.state.kubeconfig}", *arguments])

    def spawn(self, name: str, argv: Sequence[str | Path], **variables: str) -> None:
        """Like `start`, for a whole command line."""
        self.stop(name)
        env = {
            "HOME": str(self.home.base),
            **dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), "127.0.0.1:1"),
            **variables,
        }
        self.programs[name] = processes.start(
            argv, log=self.home.base / f"{name}.log", env=env, die_with_parent=True
        )

    def stop(self, name: str) -> None:
        if process := self.programs.pop(name, None):
            process.signal(signal.SIGKILL)
            process.wait(30)

    def credentials(self, name: str) -> tuple[str, str]:
        """Returns a token of an administrator of a member, and the member's CA in base64."""
        cluster, subject = (
            self.clusters[name],
            {"kind": "ServiceAccount", "name": "hub", "namespace": "kube-system"},
        )
        role = {"kind": "ClusterRole", "name": "cluster-admin"}
        binding = obj(
            "rbac.authorization.k8s.io/v1",
            "ClusterRoleBinding",
            "hub",
            roleRef=role,
            subjects=[subject],
        )
        cluster.apply([obj("v1", "ServiceAccount", "hub", "kube-system"), binding])
        answer = cluster.client.request(
            "POST", "/api/v1/namespaces/kube-system/serviceaccounts/hub/token", body={"spec": {}}
        )
        config = yaml.safe_load(Path(cluster.state.kubeconfig).read_text())
        return answer["status"]["token"], config["clusters"][0]["cluster"][
            "certificate-authority-data"
        ]

    def run(self, plan: Mapping[str, Any], *checks: str) -> dict[str, Result]:
        """Returns the results of `k8sha run` by check id, and prints their measurements."""
        record, plan_file = (
            self.home.work / "out" / "record.jsonl",
            self.home.work / "federation.yaml",
        )
        record.unlink(missing_ok=True)
        plan_file.write_text(json.dumps(plan))
        done = self.home.run(
            "run",
            *checks,
            "--fleet",
            "fleet.yaml",
            "--out",
            record.parent,
            "--",
            "--k8sha-federation",
            plan_file,
        )
        assert record.exists(), done.stdout + done.stderr
        results = {
            result.name: result
            for result in load([record]).results
            if result.cluster not in MEMBERS
        }
        for check, result in results.items():
            print(  # noqa: T201
                f"{check} {result.verdict}: "
                + "; ".join(f"{f.subject}: {f.seen}" for f in result.findings)
                or result.reason
            )
        return results


@contextmanager
def kept_fleet(base: Path, *, only: Object | None = None) -> Iterator[Fleet]:
    """With ``only``, the fleet has just the hub, with these options."""
    home = Home(base)
    clusters: Object = {
        "hub": {"provider": "local", "nodes": 0, "controller-manager-args": [HUB_CONTROLLERS]}
    }
    clusters |= {name: {"provider": "local", "nodes": 2, "node-grace": 120} for name in MEMBERS}
    clusters = clusters if only is None else {"hub": {"provider": "local", **only}}
    options = {"audit": "none", "leader-elect": False, "start-timeout": 400}
    (home.work / "fleet.yaml").write_text(
        json.dumps({"clusters": {name: c | options for name, c in clusters.items()}})
    )
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        patch.setenv("K8SHA_STATE", str(home.state))
        registry, run = Registry(), Run("r-rig", "test", 2**31)
        keeper = ClusterProvisioner(
            replace(Settings.from_environment(), state=home.state), registry, lambda _: None
        )
        states = keeper.keep(from_file(home.work / "fleet.yaml", registry))
        for name in states:
            stack.callback(keeper.drop, name)
        fleet = Fleet(
            home,
            {
                n: Cluster(s, LocalProvider(), run=run, private=home.temporary)
                for n, s in states.items()
            },
        )
        try:
            yield fleet
        finally:
            for name in list(fleet.programs):
                fleet.stop(name)


class Karmada:
    """The four programs of Karmada's control plane with their default features, and both members in push mode."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet, self._authority, self._webhook_port = (
            fleet,
            Authority.create("karmada-ca"),
            free_port(),
        )
        write(
            fleet.home.base,
            "tls",
            self._authority.issue("karmada", hosts=("127.0.0.1", "api.karmada-system.svc")),
        )
        services = [
            open_crd("multicluster.x-k8s.io", kind, "Namespaced")
            for kind in ("ServiceExport", "ServiceImport")
        ]
        interpreters = (
            "ResourceInterpreterCustomization",
            "ResourceInterpreterWebhookConfiguration",
        )
        crds = [open_crd("config.karmada.io", kind, "Cluster") for kind in interpreters]
        crds += [
            *real_crds("karmada"),
            *services,
            open_crd("apps.karmada.io", "WorkloadRebalancer", "Cluster"),
        ]
        for name, cluster in fleet.clusters.items():
            cluster.await_kinds(cluster.apply(crds if name == "hub" else services))
        fleet.hub.apply(
            [obj("v1", "Namespace", name) for name in ("karmada-system", "karmada-cluster")]
        )
        self._start_api_server()
        self.start_webhook()
        for name in MEMBERS:
            self._join(name)
        fleet.start("karmada-scheduler", *self._common, "--leader-elect=false")
        self.start_controllers()

    _common: Sequence[str] = ("--metrics-bind-address=0", "--health-probe-bind-address=0")

    def _start_api_server(self) -> None:
        hub, base, port = self.fleet.hub, self.fleet.home.base, free_port()
        etcd, kubeconfig = hub.provider.etcd(hub.state), hub.state.kubeconfig
        assert etcd is not None
        self.fleet.start(
            "karmada-aggregated-apiserver",
            *(f"--{use}-kubeconfig={kubeconfig}" for use in ("authentication", "authorization")),
            *(f"--etcd-servers={etcd.urls[0]}", f"--etcd-cafile={etcd.ca}"),
            *(f"--etcd-certfile={etcd.cert}", f"--etcd-keyfile={etcd.key}"),
            *(f"--tls-cert-file={base / 'tls.crt'}", f"--tls-private-key-file={base / 'tls.key'}"),
            *("--bind-address=127.0.0.1", f"--secure-port={port}"),
        )
        spec = {
            "group": "cluster.karmada.io",
            "version": "v1alpha1",
            "groupPriorityMinimum": 2000,
            "versionPriority": 10,
        }
        spec |= {
            "caBundle": encoded(self._authority.pair.cert),
            "service": {"name": "api", "namespace": "karmada-system", "port": port},
        }
        hub.apply(
            [
                obj(
                    "v1",
                    "Service",
                    "api",
                    "karmada-system",
                    spec={"type": "ExternalName", "externalName": "localhost"},
                ),
                obj(
                    "apiregistration.k8s.io/v1",
                    "APIService",
                    "v1alpha1.cluster.karmada.io",
                    spec=spec,
                ),
            ]
        )
        hub.await_kinds(
            [{"spec": {"group": "cluster.karmada.io", "names": {"kind": "Cluster"}}}], 180
        )

    def start_webhook(self, *flags: str) -> None:
        hub, port = self.fleet.hub, self._webhook_port
        address = (
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--cert-dir={self.fleet.home.base}",
        )
        self.fleet.start("karmada-webhook", *self._common, *address, *flags)
        for kind, verb in (
            ("MutatingWebhookConfiguration", "mutate"),
            ("ValidatingWebhookConfiguration", "validate"),
        ):
            webhooks = [
                {
                    "name": f"{path}.karmada.io",
                    "clientConfig": {
                        "url": f"https://127.0.0.1:{port}/{path}",
                        "caBundle": encoded(self._authority.pair.cert),
                    },
                    "rules": [
                        {
                            "apiGroups": [f"{group}.karmada.io"],
                            "apiVersions": ["*"],
                            "resources": [resource],
                            "operations": ["CREATE"]
                            if resource == "resourcebindings"
                            else ["CREATE", "UPDATE"],
                        }
                    ],
                    "sideEffects": "None",
                    "admissionReviewVersions": ["v1"],
                }
                for path, (group, resource) in WEBHOOKS.items()
                if path.startswith(verb)
            ]
            hub.apply([obj("admissionregistration.k8s.io/v1", kind, "karmada", webhooks=webhooks)])
        probe = obj("policy.karmada.io/v1alpha1", "OverridePolicy", "probe", "default", spec={})
        policies = hub.resource("policy.karmada.io/v1alpha1", "OverridePolicy")
        eventually(
            lambda: policies.create(probe, dry_run=True), what="the webhook answers", timeout=120
        )

    def _join(self, name: str) -> None:
        token, authority = self.fleet.credentials(name)
        secret = obj(
            "v1",
            "Secret",
            name,
            "karmada-cluster",
            data={"token": encoded(token), "caBundle": authority},
        )
        spec = {
            "syncMode": "Push",
            "apiEndpoint": self.fleet.clusters[name].client.server,
            "secretRef": secret["metadata"],
        }
        self.fleet.hub.apply([secret])
        self.fleet.hub.resource("cluster.karmada.io/v1alpha1", "Cluster").create(
            {"metadata": {"name": name}, "spec": spec}
        )

    def start_controllers(self, *flags: str, without: Sequence[str] = ()) -> None:
        """Without leader election, so that the process outlives an outage of the hub; a kubelet would restart it."""
        controllers = ",".join(
            ["*", *(f"-{name}" for name in (*UNUSED_CONTROLLERS.split(), *without))]
        )
        options = (
            *self._common,
            *QUICK_DETECTION,
            "--leader-elect=false",
            f"--controllers={controllers}",
            *flags,
        )
        self.fleet.start("karmada-controller-manager", *options)
        self.await_members()

    def await_members(self) -> None:
        clusters = self.fleet.hub.resource("cluster.karmada.io/v1alpha1", "Cluster")
        eventually(
            clusters.list,
            what="both members are ready and have no taints",
            accept=lambda items: all(
                condition(c, "Ready").get("status") == "True" and not c["spec"].get("taints")
                for c in items
            ),
            describe=lambda items: str(
                [(c["spec"].get("taints"), condition(c, "Ready")) for c in items]
            ),
            timeout=180,
        )


def judged(name: str, check: Callable[[Judge], None]) -> Judge:
    """Runs a check in this process, and prints its findings."""
    judge = Judge()
    check(judge)
    print(  # noqa: T201
        f"{name} {judge.conclude()[0]}: "
        + "; ".join(f"{f.subject}: {f.seen}" for f in judge.findings)
    )
    return judge


@contextmanager
def webhook_that_needs_the_hub(fleet: Fleet) -> Iterator[None]:
    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_: Any) -> None:
            """The API server retries often."""

        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            try:
                allowed = bool(fleet.hub.client.request("GET", "/version", timeout=3.0))
            except K8shaError:
                allowed = False
            body = json.dumps(
                review | {"response": {"uid": review["request"]["uid"], "allowed": allowed}}
            ).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    authority, context = Authority.create("webhook-ca"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    write(fleet.home.base, "webhook", authority.issue("webhook", hosts=("127.0.0.1",)))
    context.load_cert_chain(fleet.home.base / "webhook.crt", fleet.home.base / "webhook.key")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        webhook = {
            "name": "hub.example.com",
            "clientConfig": {
                "url": f"https://127.0.0.1:{server.server_port}/",
                "caBundle": encoded(authority.pair.cert),
            },
            "rules": [
                {
                    "apiGroups": [""],
                    "apiVersions": ["v1"],
                    "resources": ["pods"],
                    "operations": ["CREATE"],
                }
            ],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        objects = [
            obj(
                "admissionregistration.k8s.io/v1",
                "ValidatingWebhookConfiguration",
                "hub",
                webhooks=[webhook],
            )
        ]
        fleet.clusters[MEMBERS[1]].apply(objects)
        try:
            yield
        finally:
            take(fleet.clusters[MEMBERS[1]], objects)
            server.shutdown()


def assert_nothing_left(fleet: Fleet) -> None:
    for cluster in fleet.clusters.values():
        eventually(
            cluster.resource("v1", "Namespace").list,
            what=f"the namespaces of the trials are gone from {cluster.name}",
            accept=lambda items: not any(name_of(item).startswith("k8sha-") for item in items),
            timeout=120,
        )

"""The command lines of a cluster's programs. Flags follow kubeadm's manifests unless a comment says why not."""

from __future__ import annotations

import base64
import json
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import egress, kubeconfigs
from pytest_k8sha.clusters.providers.local.kubeconfigs import CLIENTS
from pytest_k8sha.clusters.providers.local.layout import ETCD_SOCKET, ControlPlaneMember, Layout
from pytest_k8sha.core.runtime.processes import usable_cores

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.local.options import LocalOptions

ETCD = "etcd"
KWOK = "kwok"
APISERVER = "kube-apiserver"
CONTROLLER_MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"
ETCDCTL, ETCDUTL = "etcdctl", "etcdutl"
"""Not started with a cluster; looked up when a snapshot is taken or restored."""
KUBECTL = "kubectl"
PROGRAMS = (ETCD, APISERVER, CONTROLLER_MANAGER, SCHEDULER, KWOK)
SERVICE_RANGE = "10.96.0.0/16"
HEARTBEAT_LABEL = "k8sha.dev/heartbeat"
"""On a node: ``on`` while kwok renews its lease, ``off`` while it is to look dead."""

_AUDIT = {
    "silent": "None",
    "metadata": "Metadata",
    "request": "Request",
    "requestresponse": "RequestResponse",
}
_LEADER_ELECTION = {"leaseDuration": "15s", "renewDeadline": "10s", "retryPeriod": "2s"}
# The client limits of 20 requests a second are meant for large shared clusters; here they alone would more than double
# the time until the first ServiceAccount exists.
_QPS = 400
_BURST = 800


@dataclass(frozen=True)
class Command:
    """One program as the supervisor runs it. ``hostname``: the name that the program sees, where the kernel lets it."""

    component: str
    member: int
    argv: list[str]
    log: str
    env: dict[str, str] = field(default_factory=dict)
    hostname: str = ""

    @property
    def name(self) -> str:
        return f"{self.component}-{self.member}"

    def as_dict(self) -> dict[str, Any]:
        return {**asdict(self), "name": self.name}


def all_of(
    layout: Layout,
    options: LocalOptions,
    programs: Mapping[str, Path],
    stages: Path,
    gates: tuple[str, ...] = (),
) -> list[Command]:
    """Writes the configuration files of the programs and returns their commands, in the order of their start.
    ``gates`` are feature gates of the API servers alone, unless the options say otherwise."""
    writer = _Writer(layout, options, programs, gates)
    writers = (writer.etcd, writer.apiserver, writer.controller_manager, writer.scheduler)
    commands = [write(member) for write in writers for member in layout.members]
    if options.nodes:
        commands.append(writer.kwok(stages))

    if options.threads:
        for command in commands:
            command.env["GOMAXPROCS"] = str(options.threads)
    return commands


class _Writer:
    """Writes the configuration files of each program, and returns its command."""

    def __init__(
        self,
        layout: Layout,
        options: LocalOptions,
        programs: Mapping[str, Path],
        gates: tuple[str, ...],
    ) -> None:
        self._layout = layout
        self._options = options
        self._programs = programs
        self._gates = gates
        self._pki = layout.pki

    def _command(
        self, component: str, member: int, flags: Mapping[str, object], **fields: Any
    ) -> Command:
        """Returns the command with these flags. A flag whose value is None is left out."""
        argv = [str(self._programs[component])]
        for name, value in flags.items():
            if isinstance(value, bool):
                argv.append(f"--{name}={str(value).lower()}")
            elif value is not None:
                argv.append(f"--{name}={value}")

        log = self._layout.log(f"{component}-{member}")
        return Command(component, member, argv, str(log), **fields)

    def _config(self, name: str, content: object) -> Path:
        path = self._layout.config / name
        path.write_text(json.dumps(content, indent=1))
        return path

    def _kubeconfig(self, client: str, server: str, suffix: str = "") -> Path:
        path = self._layout.config / f"{client}{suffix}.kubeconfig"
        kubeconfigs.write(path, name=self._layout.name, server=server, pki=self._pki, client=client)
        return path

    def etcd(self, member: ControlPlaneMember) -> Command:
        peers = ",".join(f"member-{m.index}={m.peer_url}" for m in self._layout.members)
        client = f"https://127.0.0.1:{member.etcd_client}"
        client_tls = {
            "cert-file": self._pki / f"etcd-{member.index}.crt",
            "key-file": self._pki / f"etcd-{member.index}.key",
            "trusted-ca-file": self._pki / "etcd-ca.crt",
            "client-cert-auth": True,
        }
        flags: dict[str, object] = {
            "name": f"member-{member.index}",
            "data-dir": self._layout.data / f"etcd-{member.index}",
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "listen-peer-urls": f"https://127.0.0.1:{member.etcd_peer}",
            "initial-advertise-peer-urls": member.peer_url,
            "initial-cluster": peers,
            "initial-cluster-state": "new",
            "initial-cluster-token": self._layout.name,
            "log-level": "warn",
            "snapshot-count": 10000,
            **client_tls,
            **{f"peer-{key}": value for key, value in client_tls.items()},
        }
        if not self._options.durable:
            flags["unsafe-no-fsync"] = True
        if f"etcd-servers=unix://{ETCD_SOCKET}" in self._options.apiserver_args:
            flags["listen-client-urls"] = f"{client},unix://{ETCD_SOCKET}"

        env = {"HTTPS_PROXY": f"http://127.0.0.1:{member.peer_proxy}"} if member.peer_proxy else {}
        return self._command(
            ETCD, member.index, {**flags, **_parse_flags(self._options.etcd_args)}, env=env
        )

    def apiserver(self, member: ControlPlaneMember) -> Command:
        options = self._options
        pki = self._pki
        flags: dict[str, object] = {
            "advertise-address": member.advertised,
            "bind-address": "127.0.0.1",
            "secure-port": member.api,
            "allow-privileged": True,
            "authorization-mode": _list_flag(options.authorization),
            "anonymous-auth": None if options.anonymous_auth else False,
            "client-ca-file": pki / "ca.crt",
            **self._admission_flags(),
            **self._etcd_client_flags(member),
            "endpoint-reconciler-type": "lease",
            # The last value wins.
            "feature-gates": _list_flag([*self._gates, *options.feature_gates]),
            # No node has an address of this type, so the API server never connects to a simulated node.
            "kubelet-preferred-address-types": "ExternalDNS",
            **self._aggregation_flags(),
            **self._service_account_flags(),
            "service-cluster-ip-range": SERVICE_RANGE,
            "tls-cert-file": pki / f"apiserver-{member.index}.crt",
            "tls-private-key-file": pki / f"apiserver-{member.index}.key",
        }
        if options.encryption != "none":
            encryption = self._config("encryption.json", self._encryption())
            flags["encryption-provider-config"] = encryption
        if options.audit != "none":
            flags["audit-log-path"] = self._layout.audit(member.index)
            flags["audit-policy-file"] = self._config("audit-policy.json", self._audit_policy())
        flags |= _parse_flags(options.apiserver_args)
        if options.sealed:
            flags |= egress.api_server_flags(self._layout.config, flags)

        # The identity of an API server, and with it the name of its lease, is a hash of its host's name.
        return self._command(APISERVER, member.index, flags, hostname=self._layout.hostname(member))

    def _admission_flags(self) -> dict[str, object]:
        options = self._options
        requested = dict.fromkeys(["NodeRestriction", *options.admission_on])
        enabled = [name for name in requested if name not in options.admission_off]
        return {
            "default-not-ready-toleration-seconds": options.toleration,
            "default-unreachable-toleration-seconds": options.toleration,
            "enable-admission-plugins": _list_flag(enabled),
            "disable-admission-plugins": _list_flag(options.admission_off),
        }

    def _etcd_client_flags(self, member: ControlPlaneMember) -> dict[str, object]:
        """Returns the flags with which an API server reaches its member of etcd, through its proxy if any."""
        port = member.store_proxy or member.etcd_client
        return {
            "etcd-servers": f"https://127.0.0.1:{port}",
            "etcd-cafile": self._pki / "etcd-ca.crt",
            "etcd-certfile": self._pki / "etcd-client.crt",
            "etcd-keyfile": self._pki / "etcd-client.key",
        }

    def _aggregation_flags(self) -> dict[str, object]:
        """Returns the flags with which the API server passes a user's identity to an aggregated API."""
        return {
            "proxy-client-cert-file": self._pki / "front-proxy-client.crt",
            "proxy-client-key-file": self._pki / "front-proxy-client.key",
            "requestheader-allowed-names": "front-proxy-client",
            "requestheader-client-ca-file": self._pki / "front-proxy-ca.crt",
            "requestheader-extra-headers-prefix": "X-Remote-Extra-",
            "requestheader-group-headers": "X-Remote-Group",
            "requestheader-username-headers": "X-Remote-User",
        }

    def _service_account_flags(self) -> dict[str, object]:
        return {
            "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
            "service-account-key-file": self._pki / "sa.pub",
            "service-account-signing-key-file": self._pki / "sa.key",
        }

    def _audit_policy(self) -> dict[str, Any]:
        monitor, _ = CLIENTS["monitor"]
        return {
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["RequestReceived"],
            "rules": [
                {"level": "None", "users": [monitor]},  # the supervisor's health probes
                {"level": _AUDIT[self._options.audit]},
            ],
        }

    def _encryption(self) -> dict[str, Any]:
        """Returns the configuration that encrypts Secrets at rest. The key is per cluster, and is deleted with it."""
        path = self._pki / "encryption.key"
        if not path.exists():
            path.touch(mode=0o600)
            path.write_bytes(secrets.token_bytes(32))

        secretbox = {
            "secretbox": {
                "keys": [{"name": "key1", "secret": base64.b64encode(path.read_bytes()).decode()}]
            }
        }
        providers: list[dict[str, Any]] = [secretbox, {"identity": {}}]
        if self._options.encryption == "identity-first":
            providers.reverse()

        resources = [{"resources": ["secrets"], "providers": providers}]
        return {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": resources,
        }

    def controller_manager(self, member: ControlPlaneMember) -> Command:
        options = self._options
        pki = self._pki
        kubeconfig = self._kubeconfig(
            "controller-manager", f"https://127.0.0.1:{member.api}", f"-{member.index}"
        )
        flags: dict[str, object] = {
            **self._component(kubeconfig, member.controller_manager),
            "cluster-signing-cert-file": pki / "ca.crt",
            "cluster-signing-key-file": pki / "ca.key",
            "controllers": "*,bootstrapsigner,tokencleaner",
            "feature-gates": _list_flag(options.feature_gates),
            "kube-api-qps": _QPS,
            "kube-api-burst": _BURST,
            "kubeconfig": kubeconfig,
            "leader-elect": options.leader_elect,
            "leader-elect-lease-duration": _LEADER_ELECTION["leaseDuration"],
            "leader-elect-renew-deadline": _LEADER_ELECTION["renewDeadline"],
            "leader-elect-retry-period": _LEADER_ELECTION["retryPeriod"],
            "node-monitor-grace-period": f"{options.node_grace}s",
            "node-monitor-period": "1s",
            "root-ca-file": pki / "ca.crt",
            "service-account-private-key-file": pki / "sa.key",
            "use-service-account-credentials": True,
            **_parse_flags(options.controller_manager_args),
        }
        # A leader's identity begins with its host's name, from which `LocalFaults.member_of` tells the member.
        return self._command(
            CONTROLLER_MANAGER, member.index, flags, hostname=self._layout.hostname(member)
        )

    def scheduler(self, member: ControlPlaneMember) -> Command:
        kubeconfig = self._kubeconfig(
            "scheduler", f"https://127.0.0.1:{member.api}", f"-{member.index}"
        )
        config = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": {"kubeconfig": str(kubeconfig), "qps": -1},  # no limit
            # The API server and etcd need the other half.
            "parallelism": max(1, min(16, usable_cores() // 2)),
            "leaderElection": {"leaderElect": self._options.leader_elect, **_LEADER_ELECTION},
        }
        flags: dict[str, object] = {
            **self._component(kubeconfig, member.scheduler),
            "config": self._config(f"scheduler-{member.index}.json", config),
            "feature-gates": _list_flag(self._options.feature_gates),
            **_parse_flags(self._options.scheduler_args),
        }
        return self._command(SCHEDULER, member.index, flags, hostname=self._layout.hostname(member))

    def _component(self, kubeconfig: Path, port: int) -> dict[str, object]:
        """The serving and delegation flags that the controller manager and the scheduler share."""
        return {
            "authentication-kubeconfig": kubeconfig,
            "authorization-kubeconfig": kubeconfig,
            "bind-address": "127.0.0.1",
            "client-ca-file": self._pki / "ca.crt",
            "requestheader-client-ca-file": self._pki / "front-proxy-ca.crt",
            "secure-port": port,
            # Without these each would make an RSA key at every start.
            "tls-cert-file": self._pki / "component.crt",
            "tls-private-key-file": self._pki / "component.key",
        }

    def kwok(self, stages: Path) -> Command:
        kubeconfig = self._kubeconfig("kwok", self._layout.server)
        # The kubelet renews a lease of 40 s every 10 s, and its node may be silent for 50 s. The same proportion here.
        lease = max(4, self._options.node_grace * 4 // 5)
        config = {
            "apiVersion": "config.kwok.x-k8s.io/v1alpha1",
            "kind": "KwokConfiguration",
            "options": {
                "manageNodesWithLabelSelector": f"{HEARTBEAT_LABEL}=on",
                "nodeLeaseDurationSeconds": lease,
                "cidr": "10.239.0.0/16",
                "podPlayStageParallelism": 8,
                "nodePlayStageParallelism": 8,
                "nodeLeaseParallelism": 8,
                # KWOK 0.8 gives a configuration file no defaults. Without these, a node's pods stay unready after
                # its heartbeat resumes.
                "podsOnNodeSyncParallelism": 1,
                "enablePodsOnNodeSyncListPager": True,
            },
        }
        configs = [self._config("kwok.json", config), *sorted(stages.glob("*.yaml"))]
        arguments = [
            str(self._programs[KWOK]),
            f"--kubeconfig={kubeconfig}",
            *(f"--config={path}" for path in configs),
        ]
        # kwok reads ~/.kwok/kwok.yaml too; a user's own simulation has no business in this cluster.
        env = {"HOME": str(self._layout.config)}
        return Command(KWOK, 0, arguments, str(self._layout.log(f"{KWOK}-0")), env=env)


def _list_flag(values: Iterable[str]) -> str | None:
    """Returns the value of a flag that takes a list; None, which omits the flag, for an empty one."""
    return ",".join(values) or None


def _parse_flags(arguments: tuple[str, ...]) -> dict[str, object]:
    """Parses the flags that the user gave as ``name=value``. A bare name means true."""
    flags: dict[str, object] = {}
    for argument in arguments:
        name, has_value, value = argument.partition("=")
        flags[name] = value if has_value else True
    return flags

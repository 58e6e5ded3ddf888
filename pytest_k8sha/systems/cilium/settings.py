"""The rules for the settings of Cilium's agents, which come from the ConfigMap cilium-config or from Helm values."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from pytest_k8sha.core.kubernetes.flags import parse_flags
from pytest_k8sha.core.kubernetes.names import is_dns_label
from pytest_k8sha.extension import (
    Container,
    FieldPath,
    Finding,
    Object,
    Rule,
    Scope,
    lint_rule,
    redact_text,
)
from pytest_k8sha.lint.for_systems.network_addons import (
    NO_EFFECT,
    NOT_SHARED,
    REJECTED,
    container_of,
)

CONFIG_MAP = "cilium-config"
AGENT = "cilium-agent"
REPLACED = {
    "native-routing-cidr": ((1, 11), "ipv4-native-routing-cidr"),
    "enable-host-reachable-services": ((1, 12), "bpf-lb-sock"),
    "tunnel": ((1, 14), "routing-mode and tunnel-protocol"),
    "enable-node-port": ((1, 19), "kube-proxy-replacement"),
    "enable-host-port": ((1, 19), "kube-proxy-replacement"),
    "enable-external-ips": ((1, 19), "kube-proxy-replacement"),
}
"""Settings that 1.20 does not have, with the release that replaced them."""
CHOICES = {
    "routing-mode": ("tunnel", "native"),
    "tunnel-protocol": ("vxlan", "geneve"),
    "bpf-lb-mode": ("snat", "dsr", "hybrid"),
    "enable-policy": ("default", "always", "never"),
}


@dataclass
class Settings:
    """The settings of an agent or the operator, each with the location at which a finding is reported.

    The values by their key in the ConfigMap. ``names`` has the names that the user wrote, if they
    differ. ``partial`` settings may be merged with others, so a missing one need not have its
    default.
    """

    values: dict[str, str]
    locations: dict[str, FieldPath]
    version: tuple[int, ...] = ()
    names: dict[str, str] = field(default_factory=dict)
    partial: bool = False

    def get(self, key: str, default: str = "") -> str:
        return self.values.get(key, "").strip() or default

    def is_on(self, key: str, *, default: bool = False) -> bool:
        return self.get(key, str(default)).lower() in {"true", "1", "t"}

    def name(self, key: str) -> str:
        """Returns the name under which the user wrote a setting, such as its Helm value."""
        return self.names.get(key, key)

    def is_before(self, *version: int) -> bool:
        """Returns whether Cilium is known to be older than a version."""
        return bool(self.version) and self.version < version

    @property
    def tunnels(self) -> bool:
        """Whether traffic between nodes is encapsulated. Before 1.14, ``tunnel: disabled`` turned that off."""
        return self.get("routing-mode") != "native" and self.get("tunnel") != "disabled"

    def mistake(
        self, rule: Rule, code: str, key: str, message: str, remedy: str, *related: str
    ) -> Finding:
        """Reports the setting ``key``, which is wrong together with the ``related`` ones."""
        is_certain = not self.partial or all(other in self.values for other in related)
        return rule.failed(
            code, self.locations[key], message, remedy, None if is_certain else "warning"
        )


def settings_for(container: Container) -> Settings | None:
    """Returns the settings of an agent or the operator; None if its ConfigMap is unknown."""
    pod = container.pod
    config_map = pod.scope.by_name("", "ConfigMap", pod.namespace).get(CONFIG_MAP)
    return _read(config_map, container) if config_map else None


def settings_in(config_map: Object, scope: Scope) -> Settings:
    """Returns the settings of a ConfigMap, as the agents in its namespace get them."""
    daemon_sets = scope.by_name("apps", "DaemonSet", config_map["metadata"].get("namespace", ""))
    agents = (container_of(obj, scope, AGENT) for obj in daemon_sets.values())
    return _read(config_map, next(filter(None, agents), None))


def config_maps(scope: Scope) -> list[Object]:
    return [obj for obj in scope.objects("", "ConfigMap") if obj["metadata"]["name"] == CONFIG_MAP]


def _read(config_map: Object, container: Container | None) -> Settings:
    """Returns the settings of a ConfigMap, overridden by the flags of the container."""
    values = dict(config_map.get("data") or {})
    settings = Settings(values, {key: FieldPath(config_map, ("data", key)) for key in values})
    if container:
        settings.version = container.version
        for flag in parse_flags(container.argv):
            if re.fullmatch(r"--[a-z0-9-]+", flag.name):
                key = flag.name.removeprefix("--")
                is_switch = not flag.value and not flag.has_equals_sign
                values[key] = "true" if is_switch else flag.value
                settings.locations[key] = container.location / "args"
    return settings


def agent_mistakes(settings: Settings) -> Iterator[Finding]:
    """Finds invalid and replaced settings, and combinations with which the agent does not start."""
    for key, allowed in CHOICES.items():
        value = settings.get(key)
        if value and value.lower() not in allowed and "$" not in value:
            message = f"{settings.name(key)} cannot be {redact_text(value, 'value')}"
            remedy = f"use one of {', '.join(allowed)}"
            yield settings.mistake(REJECTED, f"invalid-value:{key}", key, message, remedy)

    for key, ((major, minor), replacement) in REPLACED.items():
        is_set = settings.get(key, "false") != "false"
        if is_set and not settings.is_before(major, minor) and not settings.partial:
            message = f"Cilium {major}.{minor} replaced {key}, and current releases ignore it"
            remedy = f"use {replacement}"
            yield settings.mistake(NO_EFFECT, f"replaced-setting:{key}", key, message, remedy)

    yield from _routing_mistakes(settings)
    yield from _load_balancing_mistakes(settings)
    yield from _bbr_mistakes(settings)


def _bbr_mistakes(settings: Settings) -> Iterator[Finding]:
    """Finds BBR congestion control for pods without the BPF host routing that it needs."""
    bbr = settings.name("enable-bbr")
    masquerade = settings.name("enable-bpf-masquerade")
    masquerades = settings.is_on("enable-ipv4-masquerade", default=True)
    uses_iptables = masquerades and not settings.is_on("enable-bpf-masquerade")
    legacy_routing = "enable-host-legacy-routing"
    has_bbr = settings.is_on("enable-bandwidth-manager") and settings.is_on("enable-bbr")
    is_for_pods = has_bbr and not settings.is_on("enable-bbr-hostns-only")
    if is_for_pods and (uses_iptables or settings.is_on(legacy_routing)):
        cause = (
            f"{masquerade} is off" if uses_iptables else f"{settings.name(legacy_routing)} is on"
        )
        message = f"the agent does not start: {bbr} needs BPF host routing, but {cause}"
        remedy = f"turn {bbr} off, or meet the requirements of BPF host routing: BPF masquerading and no kube-proxy"
        related = "enable-bpf-masquerade"
        yield settings.mistake(
            REJECTED, "bbr-without-bpf-routing", "enable-bbr", message, remedy, related
        )


def _routing_mistakes(settings: Settings) -> Iterator[Finding]:
    mode = "tunnel" if "tunnel" in settings.values else "routing-mode"
    direct = "auto-direct-node-routes"
    if settings.tunnels and settings.is_on(direct):
        message = f"the agent does not start: {settings.name(direct)} cannot be used with a tunnel"
        yield settings.mistake(
            REJECTED, "direct-routes-with-tunnel", direct, message, "turn it off", mode
        )

    if settings.tunnels and settings.get("ipam") == "eni":
        message = (
            f"the agent does not start: {settings.name('ipam')} eni cannot be used with a tunnel"
        )
        yield settings.mistake(
            REJECTED, "eni-with-tunnel", "ipam", message, "use native routing", mode
        )

    cidr = "ipv4-native-routing-cidr"
    has_cidr = settings.get(cidr) or settings.get("native-routing-cidr")
    has_own_ipam = settings.get("ipam", "cluster-pool") in {"cluster-pool", "kubernetes"}
    has_ipv4 = settings.is_on("enable-ipv4", default=True)
    masquerades = has_ipv4 and settings.is_on("enable-ipv4-masquerade", default=True)
    needs_cidr = masquerades and has_own_ipam and not settings.is_on("enable-ip-masq-agent")
    if needs_cidr and not settings.tunnels and not has_cidr:
        message = f"the agent does not start: native routing with masquerading needs {settings.name(cidr)}"
        remedy = "set it to the range in which the network routes the addresses of pods"
        key = "routing-mode" if settings.get("routing-mode") == "native" else "tunnel"
        yield settings.mistake(REJECTED, "no-native-routing-cidr", key, message, remedy, cidr)


def _load_balancing_mistakes(settings: Settings) -> Iterator[Finding]:
    """Finds direct server return (DSR) together with a tunnel that cannot carry it."""
    key = "bpf-lb-mode" if "bpf-lb-mode" in settings.values else "node-port-mode"
    replaces_proxy = settings.get("kube-proxy-replacement") in {"true", "strict"}
    balances = replaces_proxy or settings.is_on("enable-node-port")
    protocol = settings.get("tunnel-protocol", settings.get("tunnel", "vxlan"))
    dispatch = settings.get("bpf-lb-dsr-dispatch")
    if not (balances and settings.tunnels and settings.get(key) in {"dsr", "hybrid"}):
        return
    if dispatch != "ipip" and (protocol, dispatch) != ("geneve", "geneve"):
        if settings.is_before(1, 14):
            rule, effect = NO_EFFECT, "falls back to snat"
        else:
            rule, effect = REJECTED, "does not start"
        mode = f"{settings.name(key)} {settings.get(key)}"
        message = f"the agent {effect}: {mode} cannot be used with this {protocol} tunnel"
        remedy = "use snat, native routing, or Geneve for both the tunnel and the DSR dispatch"
        yield settings.mistake(rule, "dsr-with-tunnel", key, message, remedy, "routing-mode")


def identity_mistakes(settings: Settings) -> Iterator[Finding]:
    """Checks the name and the ID that the cluster has in a mesh."""
    name = settings.get("cluster-name", "default")
    number = settings.get("cluster-id", "0")
    most = 511 if settings.get("max-connected-clusters") == "511" else 255
    if "$" in name + number or "{" in name + number:  # a variable or a template
        return
    if not number.isdecimal() or int(number) > most:
        message = f"{settings.name('cluster-id')} cannot be {redact_text(number, 'value')}"
        remedy = f"use a number from 1 to {most}"
        limits = ["max-connected-clusters"] if number.isdecimal() and int(number) <= 511 else []
        yield settings.mistake(
            NOT_SHARED, "invalid-cluster-id", "cluster-id", message, remedy, *limits
        )
    elif int(number) and name == "default":
        message = f"a cluster with an ID needs a {settings.name('cluster-name')} other than default"
        remedy = "give it a name that is unique in the mesh, and then restart all pods, whose identities include it"
        yield settings.mistake(
            NOT_SHARED, "default-cluster-name", "cluster-id", message, remedy, "cluster-name"
        )

    is_valid_name = is_dns_label(name) and len(name) <= 32
    if not is_valid_name and not settings.is_before(1, 17):
        message = f"the agent does not start: {settings.name('cluster-name')} is invalid"
        remedy = "use at most 32 lower-case letters, digits and hyphens, with a letter or digit at both ends"
        yield settings.mistake(NOT_SHARED, "invalid-cluster-name", "cluster-name", message, remedy)


@lint_rule(REJECTED, NO_EFFECT, NOT_SHARED, kinds=[("", "ConfigMap")])
def config_map_mistakes(config_map: Object, scope: Scope) -> Iterator[Finding]:
    """Applies all rules for the settings to cilium-config, and finds the keys that have no effect."""
    if config_map["metadata"]["name"] != CONFIG_MAP:
        return

    settings = settings_in(config_map, scope)
    yield from agent_mistakes(settings)
    yield from identity_mistakes(settings)
    for key in config_map.get("data") or {}:
        if key.endswith("replicas"):
            message = f"Cilium has no setting {key}"
            remedy = "remove it, and set spec.replicas of the Deployment"
            yield settings.mistake(NO_EFFECT, f"unknown-setting:{key}", key, message, remedy)
        elif re.fullmatch(r"[a-z][a-zA-Z0-9.]*[A-Z]\w*", key):  # such as kubeProxyReplacement
            remedy = "write the name of the agent's flag, in lower case with hyphens, and not that of the Helm value"
            yield settings.mistake(
                NO_EFFECT, f"unknown-setting:{key}", key, f"Cilium has no setting {key}", remedy
            )

    if settings.get("operator-prometheus-serve-addr") and "enable-metrics" not in settings.values:
        key = "operator-prometheus-serve-addr"
        message = "the operator serves no metrics without enable-metrics"
        yield settings.mistake(
            NO_EFFECT, "metrics-not-enabled", key, message, 'add enable-metrics: "true"'
        )

    has_tls_choice = {"hubble-disable-tls", "hubble-tls-cert-file"} & settings.values.keys()
    listens = settings.is_on("enable-hubble") and settings.get("hubble-listen-address")
    if listens and not has_tls_choice:
        message = "Hubble has a listen address and no certificate: depending on the release, it does not listen, or "
        message += "serves all flows without TLS"
        remedy = "set hubble-disable-tls to false, and hubble-tls-cert-file, -key-file and -client-ca-files"
        yield settings.mistake(
            NO_EFFECT, "hubble-without-certificate", "hubble-listen-address", message, remedy
        )

"""Applies the rules for the agents' settings to the values of Cilium's chart."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from pytest_k8sha.extension import (
    ConfigFormat,
    FieldPath,
    Finding,
    Object,
    Scope,
    formats_in,
    lint_rule,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_addons import (
    NO_EFFECT,
    NOT_REDUNDANT,
    NOT_SHARED,
    REJECTED,
    RELEASE_KINDS,
    inline_values,
    value_of,
)
from pytest_k8sha.systems.cilium.settings import Settings, agent_mistakes, identity_mistakes

NAMES = {
    "auto-direct-node-routes": "autoDirectNodeRoutes",
    "bpf-lb-dsr-dispatch": "loadBalancer.dsrDispatch",
    "bpf-lb-mode": "loadBalancer.mode",
    "cluster-id": "cluster.id",
    "cluster-name": "cluster.name",
    "enable-bandwidth-manager": "bandwidthManager.enabled",
    "enable-bbr": "bandwidthManager.bbr",
    "enable-bbr-hostns-only": "bandwidthManager.bbrHostNamespaceOnly",
    "enable-bpf-masquerade": "bpf.masquerade",
    "enable-host-legacy-routing": "bpf.hostLegacyRouting",
    "enable-ip-masq-agent": "ipMasqAgent.enabled",
    "enable-ipv4": "ipv4.enabled",
    "enable-ipv4-masquerade": "enableIPv4Masquerade",
    "enable-node-port": "nodePort.enabled",
    "enable-policy": "policyEnforcementMode",
    "ipam": "ipam.mode",
    "ipv4-native-routing-cidr": "ipv4NativeRoutingCIDR",
    "kube-proxy-replacement": "kubeProxyReplacement",
    "max-connected-clusters": "clustermesh.maxConnectedClusters",
    "routing-mode": "routingMode",
    "tunnel": "tunnel",
    "tunnel-protocol": "tunnelProtocol",
}
"""The Helm value of each setting that a rule reads."""
PRESETS = (
    "eni.enabled",
    "gke.enabled",
    "azure.enabled",
    "alibabacloud.enabled",
    "cni.chainingMode",
    "extraConfig",
)
"""Values that change the defaults of others."""
# A top-level key by which a file is recognized as the values of this chart.
_OWN_KEY = re.compile(
    r"^(kubeProxyReplacement|autoDirectNodeRoutes|ipv4NativeRoutingCIDR|clustermesh|hubble):",
    re.MULTILINE,
)
_VALUES = ConfigFormat(
    lambda text: bool(_OWN_KEY.search(text)), invalid=REJECTED, name="the values of Cilium's chart"
)
_RULES = (REJECTED, NO_EFFECT, NOT_REDUNDANT, NOT_SHARED)


@lint_rule(*_RULES, files=_VALUES)
def value_mistakes(at: FieldPath, _: Scope) -> Iterator[Finding]:
    """Checks the values of Cilium's chart, which are at the location ``at``."""
    values = value_of(at)

    def location(name: str) -> FieldPath:
        return replace(at, path=(*at.path, *name.split(".")))

    explicit = _explicit_settings(values)
    locations = {key: location(NAMES[key]) for key in explicit}
    settings = Settings(explicit, locations, names=NAMES, partial=True)
    yield from identity_mistakes(settings)

    has_preset = any(value_at(values, name) not in (None, False, "none", {}) for name in PRESETS)
    if not has_preset:
        yield from agent_mistakes(settings)

    if "tunnel" in explicit:
        message = "Cilium 1.15 and later have no value tunnel"
        remedy = "use routingMode and tunnelProtocol"
        yield NO_EFFECT.failed("replaced-setting:tunnel", location("tunnel"), message, remedy)

    if value_at(values, "operator.replicas") in (1, "1"):
        message = "the operator has one replica"
        remedy = "run two, if the cluster has more than one node"
        yield NOT_REDUNDANT.failed("one-replica", location("operator.replicas"), message, remedy)


def _explicit_settings(values: Object) -> dict[str, str]:
    """Returns the settings that the values set, as cilium-config would have them."""
    settings = {}
    for key, name in NAMES.items():
        value = value_at(values, name)
        if isinstance(value, bool):
            settings[key] = str(value).lower()
        elif value not in (None, ""):
            settings[key] = str(value)
    return settings


@lint_rule(*_RULES, kinds=RELEASE_KINDS)
def _release(release: Object, scope: Scope) -> Iterable[Finding]:
    for values in inline_values(release, "cilium"):
        yield from value_mistakes(values, scope)


CONFIG_FORMATS = formats_in(__name__)

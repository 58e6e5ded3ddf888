"""The rules for an installation from manifests: the ConfigMap calico-config, and Typha's Deployment."""

import json
import re
from collections.abc import Iterator

from pytest_k8sha.extension import FieldPath, Finding, Object, Scope, lint_rule, name_of, value_at
from pytest_k8sha.lint.for_systems import network_addons
from pytest_k8sha.lint.for_systems.network_addons import (
    LOOPBACK,
    NEVER_READY,
    NO_EFFECT,
    REJECTED,
    container_of,
    is_cluster,
)

CONFIG_MAP = "calico-config"
TYPHA = "calico-typha"
SERVICE_KEY = "typha_service_name"


@lint_rule(REJECTED, NO_EFFECT, NEVER_READY, kinds=[("", "ConfigMap")])
def config_map_mistakes(config_map: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the CNI configuration in calico-config, and that the manifests serve the API that they use."""
    if name_of(config_map) != CONFIG_MAP:
        return

    data = config_map.get("data") or {}
    at = FieldPath(config_map, ("data",))
    text = data.get("cni_network_config", "{}")
    plugin = at / "cni_network_config"
    try:
        # Placeholders such as __CNI_MTU__ and ${MTU} are replaced before the text is used.
        json.loads(re.sub(r"__[A-Z0-9_]+__|\$\{\w+\}", "0", text))
    except json.JSONDecodeError as error:
        message = f"it is not valid JSON: {error.msg}"
        yield REJECTED.failed(
            "invalid-json", plugin.at_line(error.lineno - 1), message, "correct the JSON"
        )

    if "__CNI_MTU__" in text and "veth_mtu" not in data:
        message = "it uses __CNI_MTU__, which Calico's DaemonSet takes from the key veth_mtu; "
        message += "without that key, its pods do not start"
        yield NEVER_READY.failed(
            "no-mtu", plugin, message, 'add veth_mtu: "0", which detects the MTU', "warning"
        )

    apis = [*scope.objects("apiregistration.k8s.io", "APIService")]
    apis += scope.objects("apiextensions.k8s.io", "CustomResourceDefinition")
    has_api = any(
        name_of(obj).endswith(("v3.projectcalico.org", "ippools.projectcalico.org")) for obj in apis
    )
    if has_api or is_cluster(scope):
        return

    for kind in ("BGPConfiguration", "BGPPeer", "FelixConfiguration", "IPPool"):
        for obj in scope.objects("projectcalico.org", kind):
            message = (
                "these manifests install Calico without an API for "
                "projectcalico.org/v3, so kubectl cannot apply it"
            )
            remedy = "apply it with calicoctl, or install Calico's API server first"
            yield NO_EFFECT.failed(
                "no-api-server", FieldPath(obj, ("apiVersion",)), message, remedy, "note"
            )


@lint_rule(NO_EFFECT, NEVER_READY, network_addons.NOT_REDUNDANT, kinds=[("apps", "Deployment")])
def typha_mistakes(deployment: Object, scope: Scope) -> Iterator[Finding]:
    """Checks Typha's replicas and probes, and that the agents can find it through its Service."""
    typha = container_of(deployment, scope, TYPHA)
    if not typha:
        return

    pod = typha.pod
    yield from network_addons.deployment_mistakes(pod, "wait for it")
    host = typha.value("TYPHA_HEALTHHOST", "localhost")
    port = typha.value("TYPHA_HEALTHPORT", "9098") or ""
    yield from network_addons.probe_mistakes(
        typha, int(port) if port.isdecimal() else None, loopback=host in LOOPBACK
    )
    has_probe = any(
        value_at(typha.spec, f"{role}.httpGet") for role in ("livenessProbe", "readinessProbe")
    )
    if has_probe and typha.value("TYPHA_HEALTHENABLED", "false") == "false":
        message = "it has probes, but no health endpoint"
        remedy = 'set the variable TYPHA_HEALTHENABLED to "true"'
        yield NEVER_READY.failed("health-disabled", typha.location / "env", message, remedy)

    config_map = scope.by_name("", "ConfigMap", pod.namespace).get(CONFIG_MAP)
    name = value_at(config_map, f"data.{SERVICE_KEY}")
    if not name or not pod.replicas or config_map is None:
        return

    at = FieldPath(config_map, ("data", SERVICE_KEY))
    services = scope.by_name("", "Service", pod.namespace)
    typha_services = [
        name_of(service) for service in services.values() if pod.is_selected_by(service)
    ]
    if name == "none":
        message = f"the agents do not use Typha, because {SERVICE_KEY} is none"
        yield NO_EFFECT.failed("typha-unused", at, message, "set it to the name of Typha's Service")
    elif name not in typha_services and (typha_services or name in services):
        message = (
            f"the agents look for Typha behind the Service {name}, which does not lead to its pods"
        )
        if name in services:
            yield NEVER_READY.failed(
                "typha-not-found", at, message, "correct the selector of the Service"
            )
        else:
            remedy = f"set {SERVICE_KEY} to {typha_services[0]}"
            yield NEVER_READY.failed(
                "typha-not-found", at, message, remedy, network_addons.certainty(scope)
            )
    elif name in typha_services and all(
        p.get("name") != TYPHA for p in services[name]["spec"].get("ports") or ()
    ):
        at = FieldPath(services[name], ("spec", "ports"))
        message = f"the agents find Typha only through a port named {TYPHA}"
        yield NEVER_READY.failed("typha-port-name", at, message, "rename the port")

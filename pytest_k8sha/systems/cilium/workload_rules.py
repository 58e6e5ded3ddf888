"""The rules for the DaemonSet of Cilium's agents and the Deployment of its operator."""

from collections.abc import Iterator

from pytest_k8sha.extension import Finding, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.network_addons import (
    LOOPBACK,
    NEVER_READY,
    NOT_REDUNDANT,
    container_of,
    deployment_mistakes,
    probe_mistakes,
)
from pytest_k8sha.systems.cilium.settings import AGENT, settings_for

OPERATOR = "cilium-operator"
HEALTH_PORT = "9879"
OPERATOR_ADDRESS = "localhost:9234"


@lint_rule(NEVER_READY, kinds=[("apps", "DaemonSet")])
def agent_mistakes(daemon_set: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the probes and privileges of the agents, and that something installs the CNI plugin."""
    agent = container_of(daemon_set, scope, AGENT)
    if not agent:
        return

    settings = settings_for(agent)
    port = ""
    if settings and not agent.may_define("CILIUM_AGENT_HEALTH_PORT"):
        port = settings.get("agent-health-port", HEALTH_PORT if agent.version >= (1, 12) else "")

    yield from probe_mistakes(agent, int(port) if port.isdecimal() else None, loopback=True)
    security = agent.spec.get("securityContext") or {}
    if not (security.get("privileged") or value_at(security, "capabilities.add")):
        message = (
            "the agent can neither load BPF programs nor configure the network without privileges"
        )
        remedy = "add the capabilities that Cilium's chart gives it, or set securityContext.privileged: true"
        yield NEVER_READY.failed("no-privileges", agent.location / "name", message, remedy)

    installs = len(agent.pod.containers) > 1 or value_at(agent.spec, "lifecycle.postStart")
    for mount in agent.mounts:
        if mount.path.endswith("/cni/bin") and not installs:
            message = (
                "nothing copies the plugin cilium-cni into this folder, so pods get no network"
            )
            remedy = "add the init container install-cni-binaries of Cilium's chart, or before 1.13 its postStart hook"
            yield NEVER_READY.failed(
                "plugin-not-installed", mount.location, message, remedy, "warning"
            )


@lint_rule(NEVER_READY, NOT_REDUNDANT, kinds=[("apps", "Deployment")])
def operator_mistakes(deployment: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the replicas of the operator, and that its probes use the address on which it listens."""
    operator = container_of(deployment, scope, OPERATOR)
    if not operator:
        return

    yield from deployment_mistakes(operator.pod, "wait for its CRDs")
    settings = settings_for(operator)
    if settings and not operator.may_define("CILIUM_OPERATOR_API_SERVE_ADDR"):
        host, _, port = settings.get("operator-api-serve-addr", OPERATOR_ADDRESS).rpartition(":")
        is_loopback = host.strip("[]") in LOOPBACK
        yield from probe_mistakes(
            operator, int(port) if port.isdecimal() else None, loopback=is_loopback
        )

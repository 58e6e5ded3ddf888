"""The mistakes in Linkerd's Servers, authorizations and annotations."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from ipaddress import ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.extension import (
    FieldPath,
    Rule,
    annotations_of,
    lint_rule,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.network.policy import Selector
from pytest_k8sha.systems.linkerd.mistakes import REJECTED
from pytest_k8sha.systems.linkerd.policy_evaluation import (
    ACCESS_POLICIES,
    DEFAULT_POLICY,
    OWN_PORTS,
    PROXY_PORT,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

ANNOTATED = (
    ("", "Namespace"),
    ("", "Pod"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
)

INEFFECTIVE_POLICY = Rule(
    "LNT-042",
    "warning",
    "A Linkerd policy that does not apply",
    "The port keeps the default policy, or the intended clients are refused.",
    "make the Server, its pods and its authorizations agree",
)
IGNORED_SETTING = Rule(
    "LNT-044",
    "warning",
    "A Linkerd annotation that has no effect",
    "The pods run without a proxy, or with another inbound policy than intended.",
    "annotate the pod template or the namespace with a valid value",
)

GROUP = "policy.linkerd.io"
GATEWAY_API = "gateway.networking.k8s.io"
INJECT = "linkerd.io/inject"
PROTOCOLS = ("unknown", "HTTP/1", "HTTP/2", "gRPC", "opaque", "TLS")
ANNOTATIONS = {INJECT: ("enabled", "disabled", "ingress"), DEFAULT_POLICY: ACCESS_POLICIES}
_NAMESPACE = ("", "Namespace")
_SERVICE_ACCOUNT = ("", "ServiceAccount")
_NETWORK_AUTHENTICATION = (GROUP, "NetworkAuthentication")
TARGETS = (
    _NAMESPACE,
    (GROUP, "Server"),
    (GROUP, "HTTPRoute"),
    (GATEWAY_API, "HTTPRoute"),
    (GATEWAY_API, "GRPCRoute"),
)
"""The group and kind of what an AuthorizationPolicy can apply to."""
AUTHENTICATIONS = (_SERVICE_ACCOUNT, (GROUP, "MeshTLSAuthentication"), _NETWORK_AUTHENTICATION)
"""The group and kind of what it can require of a client."""


def referenced_kind(reference: Object, kinds: Sequence[tuple[str, str]]) -> tuple[str, str] | None:
    """Returns the one of ``kinds`` that a reference names. Linkerd ignores case, and calls the empty group core."""
    group = str(reference.get("group") or "").lower()
    key = "" if group == "core" else group, reference["kind"].lower()
    return next((kind for kind in kinds if (kind[0], kind[1].lower()) == key), None)


def _unsupported(
    reference: Object, at: FieldPath, kinds: Sequence[tuple[str, str]]
) -> Iterator[Finding]:
    """Reports a reference that is to none of the ``kinds``."""
    if referenced_kind(reference, kinds) is not None:
        return

    parts = (reference["kind"], reference.get("group"))
    name = ".".join(part for part in parts if part)
    allowed = [f"{kind} with the group {group}" if group else kind for group, kind in kinds]
    remedy = f"use one of: {', '.join(allowed)}"
    yield REJECTED.failed("unsupported-reference", at, f"it cannot refer to {name}", remedy)


def selected_pods(server: Object, pods: Sequence[Object]) -> list[Object]:
    """Returns those of ``pods`` that a Server selects. They are the pods or pod templates of its namespace.

    Raises `ValueError` if the selector is invalid.
    """
    selector = server["spec"].get("podSelector")
    if selector is None:
        return []
    parsed = Selector.model_validate(selector)
    return [pod for pod in pods if parsed.matches(value_at(pod, "metadata.labels") or {})]


def server_mistakes(server: Object, pods: Sequence[Object]) -> Iterator[Finding]:
    """Yields the invalid values of a Server, and a port that its pods do not declare."""
    spec = server["spec"]
    at = FieldPath(server, ("spec",))
    for field, values in (("accessPolicy", ACCESS_POLICIES), ("proxyProtocol", PROTOCOLS)):
        if spec.get(field, values[0]) not in values:
            message = f"{field} cannot be {spec[field]}"
            remedy = f"use one of: {', '.join(values)}"
            yield REJECTED.failed(f"invalid:{field}", at / field, message, remedy)

    port = spec["port"]
    selected = selected_pods(server, pods)
    if not selected:
        return

    entries: list[Object] = []
    for pod in selected:
        for container in all_containers(pod.get("spec") or {}):
            entries.extend(container.get("ports") or ())
    names = {entry.get("name") for entry in entries}
    numbers = {entry.get("containerPort") for entry in entries}

    if isinstance(port, int) and port not in {*numbers, *OWN_PORTS, PROXY_PORT}:
        message = f"its pods do not declare port {port}, so the default policy decides the first request after a pause"
        remedy = f"add containerPort: {port} to the container that listens on it"
        yield INEFFECTIVE_POLICY.failed("undeclared-port", at / "port", message, remedy)

    # The injector adds ports whose names begin with linkerd-.
    if isinstance(port, str) and port not in names and not port.startswith("linkerd-"):
        message = f"its pods have no container port named {port}, so it protects no port"
        remedy = "use the name of a container port, or its number without quotes"
        yield INEFFECTIVE_POLICY.failed("unknown-port", at / "port", message, remedy)


@lint_rule(REJECTED, kinds=[(GROUP, "AuthorizationPolicy")])
def authorization_mistakes(policy: Object, _: Scope) -> Iterator[Finding]:
    """Yields the references of an AuthorizationPolicy that Linkerd rejects."""
    spec = policy["spec"]
    at = FieldPath(policy, ("spec",))
    target = spec["targetRef"]
    references = spec.get("requiredAuthenticationRefs")
    yield from _unsupported(target, at / "targetRef", TARGETS)
    targets_namespace = referenced_kind(target, TARGETS) == _NAMESPACE
    if targets_namespace and target["name"] != policy["metadata"]["namespace"]:
        message = f"it targets the namespace {target['name']}, which is not its own"
        remedy = "create it in that namespace"
        yield REJECTED.failed("other-namespace", at / "targetRef" / "name", message, remedy)

    at /= "requiredAuthenticationRefs"
    if references is None:
        remedy = "list the authentications that clients need; an empty list authorizes every client"
        yield REJECTED.failed(
            "no-authentications", at, "it has no requiredAuthenticationRefs", remedy
        )

    for index, reference in enumerate(references or ()):
        yield from _unsupported(reference, at / index, AUTHENTICATIONS)

    kinds = [referenced_kind(reference, AUTHENTICATIONS) for reference in references or ()]
    networks = kinds.count(_NETWORK_AUTHENTICATION)
    identities = sum(kind not in {None, _NETWORK_AUTHENTICATION} for kind in kinds)
    if networks > 1 or identities > 1:
        message = "it requires several identities or several NetworkAuthentications at once"
        remedy = "list the alternatives in one MeshTLSAuthentication or NetworkAuthentication"
        yield REJECTED.failed("several-authentications", at, message, remedy)


@lint_rule(REJECTED, kinds=[(GROUP, "MeshTLSAuthentication")])
def identity_mistakes(authentication: Object, _: Scope) -> Iterator[Finding]:
    """Reports an identity that is neither a ServiceAccount nor a Namespace."""
    at = FieldPath(authentication, ("spec", "identityRefs"))
    for index, reference in enumerate(authentication["spec"].get("identityRefs") or ()):
        yield from _unsupported(reference, at / index, (_SERVICE_ACCOUNT, _NAMESPACE))


@lint_rule(REJECTED, kinds=[(GROUP, "NetworkAuthentication"), (GROUP, "ServerAuthorization")])
def network_mistakes(obj: Object, _: Scope) -> Iterator[Finding]:
    """Checks a NetworkAuthentication or a ServerAuthorization."""
    path = ("spec", "client") if obj["kind"] == "ServerAuthorization" else ("spec",)
    client = value_at(obj, ".".join(path))
    at = FieldPath(obj, path)
    if client.get("unauthenticated") and client.get("meshTLS") is not None:
        message = "it sets both unauthenticated and meshTLS"
        remedy = "remove unauthenticated to require an identity"
        yield REJECTED.failed("contradictory-client", at / "unauthenticated", message, remedy)

    for index, entry in enumerate(client.get("networks") or ()):
        try:
            outer, *exceptions = (
                ip_network(text, strict=False) for text in (entry["cidr"], *entry.get("except", ()))
            )
        except ValueError as error:
            yield REJECTED.failed(
                "invalid-network", at / "networks" / index, str(error), "write a CIDR"
            )
            continue

        for inner in exceptions:
            if inner.network_address in outer and inner.prefixlen > outer.prefixlen:
                continue
            message = f"the exception {inner} is not a smaller part of {outer}"
            yield REJECTED.failed(
                "invalid-exception", at / "networks" / index, message, "correct or remove it"
            )


@lint_rule(IGNORED_SETTING, kinds=ANNOTATED)
def annotation_mistakes(obj: Object, _: Scope) -> Iterator[Finding]:
    """Reports Linkerd's annotations that have an invalid value, or are in the wrong place.

    The injector reads the annotations of a pod and of its namespace, but not those of the pod's workload.
    """
    path = () if obj["kind"] in {"Namespace", "Pod"} else ("spec", "template")
    metadata = value_at(obj, ".".join((*path, "metadata"))) or {}
    at = FieldPath(obj, (*path, "metadata"))
    annotations = metadata.get("annotations") or {}
    for key, values in ANNOTATIONS.items():
        if key in annotations:
            if annotations[key] not in (*values, "") and "$" not in str(annotations[key]):
                message = f"{key} cannot be {redact_text(annotations[key], 'value')}"
                remedy = f"use one of: {', '.join(values)}"
                yield IGNORED_SETTING.failed(
                    f"invalid-value:{key}", at / "annotations" / key, message, remedy
                )
        elif key in (metadata.get("labels") or {}):
            message = f"{key} is a label, but Linkerd reads it only as an annotation"
            yield IGNORED_SETTING.failed(
                f"label:{key}", at / "labels" / key, message, "move it to annotations"
            )
        elif path and key in annotations_of(obj):
            message = (
                f"{key} is on the {obj['kind']} {name_of(obj)}, but Linkerd reads it from the pods"
            )
            outside = FieldPath(obj, ("metadata", "annotations", key))
            remedy = "move it to spec.template.metadata.annotations"
            yield IGNORED_SETTING.failed(f"not-on-template:{key}", outside, message, remedy)

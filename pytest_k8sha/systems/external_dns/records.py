"""The controllers of external-dns, and the records that objects ask them to publish."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.kubernetes.flags import flag_values
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.extension import Container, FieldPath, Object, Scope, value_at
from pytest_k8sha.systems.external_dns import GROUP

ALPHA_PREFIX = "external-dns.alpha.kubernetes.io/"
PREFIX = "external-dns.kubernetes.io/"
NEW_PREFIX_SINCE = (0, 22, 0)
SOURCES = {
    "service": ("", "Service"),
    "ingress": ("networking.k8s.io", "Ingress"),
    "crd": (GROUP, "DNSEndpoint"),
}
POLICIES = ("weight", "region", "failover", "geolocation", "geoproximity", "multi-value-answer")
"""The routing policies of Route 53, by the beginning of their properties after ``aws/``."""
_UNEVALUATED_FILTERS = (
    "annotation-filter",
    "label-filter",
    "ingress-class",
    "regex-domain-filter",
    "exclude-domains",
)
DEFAULT_TTL = 300
"""That of Route 53. Other providers have their own default."""


@dataclass(frozen=True)
class Record:
    """A DNS record that an object asks for.

    ``properties`` has the names of annotations without their prefix, such as ``ttl`` and
    ``aws-weight``.
    """

    name: str
    properties: dict[str, str]
    location: FieldPath
    is_explicit: bool = True
    """False for the host of an Ingress that has no annotation of external-dns."""

    @property
    def identifier(self) -> str:
        """The set identifier, which tells apart the records of one name; empty if there is none."""
        return self.properties.get("set-identifier", "")

    @property
    def policies(self) -> list[str]:
        """The routing policies that it sets, such as ``weight``."""
        return [
            policy
            for policy in POLICIES
            if any(key.startswith(f"aws-{policy}") for key in self.properties)
        ]

    @property
    def ttl(self) -> float | None:
        """In seconds; None if it is missing or invalid."""
        text = self.properties.get("ttl", "")
        nanoseconds = go_durations.parse(text) or 0
        is_number = re.fullmatch(r"\+?\d{1,10}", text)
        seconds = float(text) if is_number else nanoseconds / go_durations.SECOND
        if seconds and 1 <= seconds < 2**31:
            return seconds // 1
        return None


def annotated(
    obj: Object, at: FieldPath, prefixes: tuple[str, ...] = (ALPHA_PREFIX, PREFIX)
) -> Iterator[Record]:
    """Yields the records of a Service or an Ingress, or of the template of one at ``at``."""
    annotations = value_at(obj, "metadata.annotations") or {}
    properties = _properties(annotations, prefixes)
    names = _host_names(obj, properties)
    if properties.get("controller", "dns-controller") != "dns-controller":
        return  # the object is meant for another controller

    location = at / "metadata" / "annotations"
    normalized = [name.rstrip(".").lower() for name in names if name]
    for name in dict.fromkeys(normalized):
        yield Record(name, properties, location, is_explicit=bool(properties))


def _properties(annotations: Object, prefixes: tuple[str, ...]) -> dict[str, str]:
    """Returns the annotations that have the first of the prefixes that is in use, without it."""
    for prefix in prefixes:
        keys = [key for key in annotations if key.startswith(prefix)]
        if keys and prefix:
            return {key.removeprefix(prefix): str(annotations[key]) for key in keys}
    return {}


def _host_names(obj: Object, properties: dict[str, str]) -> list[str]:
    """Returns the names in the annotation ``hostname``, and those in the spec of an Ingress."""
    source = properties.get("ingress-hostname-source")
    names = []
    if source != "defined-hosts-only":
        names += properties.get("hostname", "").replace(" ", "").split(",")

    if source != "annotation-only":
        names += [rule.get("host", "") for rule in value_at(obj, "spec.rules") or ()]
        for entry in value_at(obj, "spec.tls") or ():
            names += entry.get("hosts") or ()
    return names


def records_of(obj: Object, prefixes: tuple[str, ...] = (ALPHA_PREFIX, PREFIX)) -> Iterator[Record]:
    """Yields the records that a Service, an Ingress or a DNSEndpoint asks for."""
    if obj["kind"] != "DNSEndpoint":
        yield from annotated(obj, FieldPath(obj), prefixes)
        return

    for index, endpoint in enumerate(value_at(obj, "spec.endpoints") or ()):
        specific = endpoint.get("providerSpecific") or ()
        properties = {
            p.get("name", "").replace("/", "-", 1): str(p.get("value", "")) for p in specific
        }
        fields = {"ttl": "recordTTL", "set-identifier": "setIdentifier", "type": "recordType"}
        properties |= {
            key: str(endpoint[field]) for key, field in fields.items() if endpoint.get(field)
        }
        properties["target"] = ",".join(endpoint.get("targets") or ())
        name = endpoint.get("dnsName", "").rstrip(".").lower()
        yield Record(name, properties, FieldPath(obj, ("spec", "endpoints", index)))


@dataclass(frozen=True)
class Controller:
    """A container that runs external-dns."""

    container: Container

    def values(self, flag: str) -> list[str]:
        """Returns the values of a flag or of its variable. One that the pod template does not show contains ``$(``."""
        variable = f"EXTERNAL_DNS_{flag.upper().replace('-', '_')}"
        values = flag_values(self.container.argv, f"--{flag}")
        if not values and variable in self.container.env:
            values = self.container.constants.get(variable, f"$({variable})").split("\n")

        return [value.strip("\"'") for value in values]

    def value(self, flag: str, default: str = "") -> str:
        """Returns the last value of a flag. With ``envFrom``, one that is not set is unknown: ``$(envFrom)``."""
        unknown = "$(envFrom)" if self.container.spec.get("envFrom") else default
        return next(reversed(self.values(flag)), unknown)

    @property
    def prefixes(self) -> tuple[str, ...]:
        """The prefixes of annotations that it may read. A tag such as ``latest`` does not show the default."""
        values = self.values("annotation-prefix")
        if values and "$(" not in values[-1]:
            return (values[-1],)
        if values or not re.fullmatch(r"v?0\.\d+\.\d+.*", self.container.tag):
            return ALPHA_PREFIX, PREFIX
        if self.container.version >= NEW_PREFIX_SINCE:
            return (PREFIX,)
        return (ALPHA_PREFIX,)

    @property
    def domains(self) -> list[str]:
        """The domains of ``--domain-filter``; empty if it manages all."""
        return [
            domain.strip(".").lower()
            for value in self.values("domain-filter")
            for domain in value.split(",")
        ]

    def has_address(self, obj: Object, record: Record) -> bool:
        """Returns whether there is an address to publish. A Service with only a cluster IP needs a
        flag or a target.
        """
        kind = value_at(obj, "spec.type") or "ClusterIP"
        address = value_at(obj, "spec.clusterIP")
        is_internal = obj["kind"] == "Service" and kind == "ClusterIP" and address != "None"
        has_flag = "--publish-internal-services" in self.container.argv or self.value(
            "publish-internal-services"
        )
        return not is_internal or "target" in record.properties or bool(has_flag)

    def records(self, scope: Scope) -> Iterator[Record]:
        """Yields the records that it publishes. With a filter that is not evaluated here, only explicit ones count."""
        is_filtered = any(self.values(flag) for flag in _UNEVALUATED_FILTERS)
        for obj in self._watched_objects(scope):
            for record in records_of(obj, self.prefixes):
                if is_filtered and not record.is_explicit:
                    continue
                if self.has_address(obj, record) and self._manages(record.name):
                    yield record

    def _watched_objects(self, scope: Scope) -> Iterator[Object]:
        namespaces = self.values("namespace")
        namespace = namespaces[-1] if namespaces else ""
        for source in SOURCES.keys() & self.values("source"):
            for obj in scope.objects(*SOURCES[source]):
                # A variable may stand for any namespace.
                if namespace in {"", obj["metadata"]["namespace"]} or "$(" in namespace:
                    yield obj

    def _manages(self, name: str) -> bool:
        domains = self.domains
        return not domains or any(is_in(name, domain) for domain in domains)


def contest(first: Record, second: Record) -> bool:
    """Whether two clusters would each write their own address into one record."""
    targets = {record.properties.get("target") or None for record in (first, second)}
    return (first.name, first.identifier) == (second.name, second.identifier) and (
        None in targets or len(targets) > 1
    )


def is_in(name: str, domain: str) -> bool:
    """Returns whether a name is the domain, or is below it."""
    return f".{name}".endswith(f".{domain}")


def controllers(scope: Scope) -> list[Controller]:
    """Returns the containers that run external-dns, in workloads that have replicas."""
    containers = (container for pod in scope.pods for container in pod.containers if pod.replicas)
    candidates = (Controller(c) for c in containers if image_of(c.spec).mentions("external-dns"))
    # The sidecar of a provider has a similar image, but no --source.
    return [controller for controller in candidates if controller.values("source")]

"""The rules of ``k8sha lint`` for MinIO: the addresses of its servers, its drives, probes and image."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, Image, LintRules, Rule, lint_rule, value_at
from pytest_k8sha.lint.for_systems.mistakes import DATA_DIRECTORY, MEMBERS, REPLICATION

if TYPE_CHECKING:
    from pytest_k8sha.extension import Container, Finding, Object, Scope

_SERVER = Image(
    repositories=("minio/minio", "quay.io/minio/minio"),
    programs=("mc",),
    variables=r"(MINIO|MC)_\w+",
)
_CLIENT = Image(repositories=("minio/mc", "quay.io/minio/mc"), programs=("mc",))

REMOVED_IMAGE = Rule(
    "LNT-106",
    "warning",
    "An image that its registry no longer has",
    "The pod runs only on nodes that have cached the image, so it cannot start on a new node.",
    "copy the image to your own registry",
)
_DOCKER_HUB = re.compile(r"(?:(?:index\.|registry-1\.)?docker\.io/)?(minio/(?:minio|mc))(?:[:@]|$)")

# Follows "http://NAME-" in an address such as "http://minio-{0...3}.minio.storage.svc:9000/data".
_AFTER_NAME = (
    r"(?:\{(?P<first>\d+)(?P<dots>\.\.\.?)(?P<last>\d+)\}|(?P<single>\d+))"
    r"\.(?P<service>[\w-]+)(?:\.(?P<namespace>[\w-]+)\.svc)?[^/\s]*(?P<drive>/[^\s{$\"']*)"
)


def _removed_image(image: str, at: FieldPath) -> Iterator[Finding]:
    match = _DOCKER_HUB.match(image)
    if match:
        message = f"{match[1]} was removed from Docker Hub in September 2026, so the pod cannot start on a new node"
        remedy = (
            f"copy the same tag of quay.io/{match[1]} to your own registry, since MinIO is no longer maintained. "
            "Then set the image to that copy"
        )
        yield REMOVED_IMAGE.failed("image-removed", at, message, remedy)


@lint_rule(REMOVED_IMAGE, kinds=[("minio.min.io", "Tenant")])
def _tenant(tenant: Object, _: Scope) -> Iterator[Finding]:
    image = value_at(tenant, "spec.image") or ""
    return _removed_image(image, FieldPath(tenant, ("spec", "image")))


@lint_rule(DATA_DIRECTORY, REPLICATION, MEMBERS, images=_SERVER.repositories)
def _servers(container: Container) -> Iterator[Finding]:
    """Yields the mistakes in the addresses of the servers that ``minio server`` is given."""
    pod = container.pod
    at = container.location / ("args" if "args" in container.spec else "command")
    arguments = [argument for argument, _ in container.command_line]
    line = " ".join([*arguments, container.constants.get("MINIO_VOLUMES", "")])
    is_server = "server" in " ".join(container.argv).split()
    if not is_server or container.may_import("MINIO_VOLUMES") or not pod.replicas:
        return

    if pod.replicas > 1 and not _may_name_servers(container, line):
        message = f"it has only local drives, so its {pod.replicas} pods are separate servers that do not share objects"
        remedy = f"in a new StatefulSet, name all servers: http://NAME-{{0...{pod.replicas - 1}}}.SERVICE/data"
        yield REPLICATION.failed("no-replication", at, message, remedy)

    addresses = list(re.finditer(f"https?://{re.escape(pod.name)}-{_AFTER_NAME}", line))
    if addresses and pod.owner["kind"] == "StatefulSet":
        yield from _address_mistakes(container, addresses, at)
        yield from _quorum_probes(container, addresses[0]["service"])


def _address_mistakes(
    container: Container, addresses: list[re.Match[str]], at: FieldPath
) -> Iterator[Finding]:
    pod = container.pod
    first = min(int(address["first"] or address["single"]) for address in addresses)
    last = max(int(address["last"] or address["single"]) for address in addresses)
    start = value_at(pod.owner, "spec.ordinals.start") or 0
    end = start + pod.replicas - 1
    if (first, last) != (start, end):
        message = f"it names the servers {first} to {last}, but the StatefulSet runs the pods {start} to {end}"
        remedy = "make spec.replicas match the addresses; to grow a deployment that has data, add a pool instead"
        yield MEMBERS.failed("server-count", at, message, remedy)

    dots, namespace, path = addresses[0].group("dots", "namespace", "drive")
    if dots == ".." and not container.scripts[0].shell:  # a shell may expand two dots
        remedy = f"write {{{first}...{last}}}"
        yield MEMBERS.failed("two-dots", at, "MinIO expands a range only with three dots", remedy)

    if namespace and namespace != pod.namespace and pod.namespace != "default":
        message = f"its servers are in the namespace {pod.namespace}, but their addresses have {namespace}"
        remedy = f"write {pod.namespace} in the addresses"
        yield MEMBERS.failed("other-namespace", at, message, remedy, "warning")

    has_mount_below = any(mount.path.startswith(path) for mount in container.mounts)
    if container.mount_of(path) is None and not has_mount_below:
        message = f"no volume is mounted at its drive {path}"
        yield DATA_DIRECTORY.failed("data-not-on-claim", at, message, f"mount a claim at {path}")


def _may_name_servers(container: Container, line: str) -> bool:
    """Whether the command line has addresses, or a variable or a file may supply them."""
    variables = list(container.env)
    if "MINIO_VOLUMES" in container.constants:  # its value is known, and part of the line
        variables = [name for name in variables if name != "MINIO_VOLUMES"]

    text = " ".join([line, *variables])
    return bool(re.search(r"://|\$|--config|MINIO_(VOLUMES|ARGS|ENDPOINTS|CONFIG)", text))


def _quorum_probes(container: Container, service_name: str) -> Iterator[Finding]:
    """Reports a probe that waits for a quorum, while the other servers wait for this pod to be ready."""
    pod = container.pod
    service = pod.scope.by_name("", "Service", pod.namespace).get(service_name)
    for probe in ("startupProbe", "readinessProbe"):
        path = value_at(container.spec, f"{probe}.httpGet.path") or ""
        if pod.replicas < 3 or not path.startswith("/minio/health/cluster"):
            continue
        if value_at(pod.owner, "spec.podManagementPolicy") != "Parallel":
            cause = "with OrderedReady, the second pod starts only when the first is ready"
        elif service and not value_at(service, "spec.publishNotReadyAddresses"):
            cause = f"Service {service_name} publishes the name of a pod only when it is ready"
        else:
            continue

        message = f"its {probe} needs a quorum, which never forms: {cause}"
        yield MEMBERS.failed(
            "probe-needs-quorum", container.location / probe, message, "probe /minio/health/ready"
        )


@lint_rule(REMOVED_IMAGE, images=[*_SERVER.repositories, *_CLIENT.repositories])
def _image(container: Container) -> Iterator[Finding]:
    return _removed_image(container.image, container.location / "image")


LINT_RULES = [LintRules.of(__name__, images=[_SERVER, _CLIENT])]

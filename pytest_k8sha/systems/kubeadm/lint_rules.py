"""The rules of ``k8sha lint`` for a ClusterConfiguration: address ranges, etcd, leader election and the audit log."""

from collections.abc import Iterator
from pathlib import Path

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Rule,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.containers.pods import is_within
from pytest_k8sha.lint.for_systems.network_rules import RANGES, range_mistakes
from pytest_k8sha.lint.relations.evaluation import amount_mistakes
from pytest_k8sha.models.network import address_ranges
from pytest_k8sha.systems.kubeadm.address_ranges import FIELDS, configured

CONTROL_PLANE = Rule(
    "LNT-056",
    "warning",
    "A control plane configuration that does not do what it says",
    "The mistake shows only when a member is lost, or when the audit log is needed.",
    "correct the setting",
)

KIND = ("kubeadm.k8s.io", "ClusterConfiguration")


@lint_rule(RANGES, CONTROL_PLANE, kinds=[KIND])
def _configuration(configuration: Object, scope: Scope) -> Iterator[Finding]:
    yield from _ranges(configuration, scope)
    yield from _members(configuration)
    relations = Path(__file__).with_name("relations.yaml")
    yield from amount_mistakes(configuration, relations, CONTROL_PLANE)
    for component in ("apiServer", "controllerManager", "scheduler"):
        yield from _extra_args(configuration, component)


def _extra_args(configuration: Object, component: str) -> Iterator[Finding]:
    """Yields the mistakes in the form and the values of the flags of one component."""
    at = FieldPath(configuration, (component, "extraArgs"))
    arguments = value_at(configuration, f"{component}.extraArgs")
    version = configuration["apiVersion"].rpartition("/")[2]

    needs_list = version >= "v1beta4" or version == "v1"
    if arguments and isinstance(arguments, list) != needs_list:
        form = "a list of name and value" if needs_list else "a mapping"
        message = f"kubeadm rejects the file: in {version}, extraArgs is {form}"
        yield CONTROL_PLANE.failed("extra-args-form", at, message, f"write it as {form}", "error")

    if isinstance(arguments, list):
        flags = {argument["name"]: argument.get("value") for argument in arguments}
    else:
        flags = arguments or {}

    if component == "apiServer":
        yield from _api_server(flags, at)
    else:
        yield from _election(flags, at)


def _ranges(configuration: Object, scope: Scope) -> Iterator[Finding]:
    """Reports invalid or overlapping address ranges, within the cluster and with the other clusters of the
    manifests."""
    at = FieldPath(configuration, ("networking",))
    clusters = scope.objects(*KIND)
    ranges = list(configured(configuration))
    # With several clusters in the manifests, it is not known which one a pool belongs to.
    pools = (
        address_ranges.ranges_of(address_ranges.manifest_reader(scope.objects))
        if len(clusters) == 1
        else []
    )
    yield from range_mistakes(((entry, at / FIELDS[entry.purpose]) for entry in ranges), pools)

    # Compare only with the earlier clusters, so that each pair is reported once.
    position = [id(cluster) for cluster in clusters].index(id(configuration))
    for other in clusters[:position]:
        overlaps = address_ranges.overlaps_between(ranges, list(configured(other)), ["pods"])
        if name_of(other) == name_of(configuration) or not overlaps:
            continue

        entry, other_entry = overlaps[0]
        message = f"the {entry} overlaps the {other_entry} of {name_of(other)}, so their pods cannot be connected"
        remedy = (
            "if the clusters will share a network without address translation, use separate ranges"
        )
        yield RANGES.failed("clusters-overlap", at / FIELDS[entry.purpose], message, remedy, "note")


def _members(configuration: Object) -> Iterator[Finding]:
    """Reports an external etcd of several members whose control plane cannot grow beyond one node."""
    at = FieldPath(configuration)
    count = len(value_at(configuration, "etcd.external.endpoints") or ())
    if count > 1 and not configuration.get("controlPlaneEndpoint"):
        message = "etcd has several members, but without controlPlaneEndpoint no second control plane node can join"
        yield CONTROL_PLANE.failed(
            "no-endpoint", at / "etcd", message, "set it to the address of the load balancer"
        )


def _api_server(flags: dict[str, str], at: FieldPath) -> Iterator[Finding]:
    """Reports a flag without effect, and an audit log that stays empty or is lost."""
    if "apiserver-count" in flags and flags.get("endpoint-reconciler-type") != "master-count":
        message = "apiserver-count is deprecated, and has no effect with the lease reconciler"
        yield CONTROL_PLANE.failed(
            "apiserver-count", at / "apiserver-count", message, "remove it", "note"
        )

    path = flags.get("audit-log-path")
    if not path:
        return
    if "audit-policy-file" not in flags:
        message = "without audit-policy-file, the API server writes no event to the audit log"
        remedy = "set audit-policy-file, and mount the file with extraVolumes"
        yield CONTROL_PLANE.failed("no-audit-policy", at / "audit-log-path", message, remedy)

    mounts = [volume["mountPath"] for volume in value_at(at.obj, "apiServer.extraVolumes") or ()]
    # "-" is the standard output.
    if path != "-" and not any(is_within(path, mount) for mount in mounts):
        message = f"no entry of extraVolumes holds {path}, so the audit log is lost when the container restarts"
        remedy = "mount its directory from the host with extraVolumes"
        yield CONTROL_PLANE.failed("audit-log-not-mounted", at / "audit-log-path", message, remedy)


def _election(flags: dict[str, str], at: FieldPath) -> Iterator[Finding]:
    """Reports a scheduler or controller manager without leader election, if the control plane can have several
    nodes."""
    if str(flags.get("leader-elect")).lower() == "false" and at.obj.get("controlPlaneEndpoint"):
        message = f"without leader election, the {at.path[0]} of every control plane node is active at once"
        yield CONTROL_PLANE.failed("no-election", at / "leader-elect", message, "remove the flag")


LINT_RULES = [LintRules.of(__name__)]

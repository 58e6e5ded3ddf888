"""The rules for vcluster's values: ``vcluster.yaml`` (the "current" layout), and the "legacy" layout before 0.20.

Many constants and arguments hold several dotted paths in one string, separated by spaces. They are alternatives,
often one for each layout: ``"policies.podSecurityStandard isolation.podSecurityStandard"``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.names import DNS_LABEL
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.extension import (
    ConfigFormat,
    FieldPath,
    Finding,
    Rule,
    Scope,
    formats_in,
    lint_rule,
)
from pytest_k8sha.lint.engine.structure import describe_type
from pytest_k8sha.lint.for_systems.guest_rules import NOT_CONFINED

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

INVALID = Rule(
    "LNT-090",
    "error",
    "A value that vcluster rejects or ignores",
    "The installation fails, the control plane does not start, or it runs without the setting.",
    "write the value as the chart's values.schema.json describes it",
)

LEVELS = ("privileged", "baseline", "restricted")
# A YAML file that sets one of these paths is taken for vcluster's values.
_CURRENT_MARKS = (
    "sync.toHost sync.fromHost controlPlane.distro controlPlane.backingStore controlPlane.statefulSet "
    "policies.podSecurityStandard networking.replicateServices exportKubeConfig privateNodes.enabled"
)
_LEGACY_MARKS = (
    "vcluster.extraArgs isolation.podSecurityStandard isolation.resourceQuota mapServices.fromHost "
    "mapServices.fromVirtual sync.ingresses.enabled sync.persistentvolumes sync.hoststorageclasses"
)
_STORES = (
    "etcd.embedded",
    "etcd.deploy",
    "etcd.external",
    "database.embedded",
    "database.external",
)
_MOVED = {
    "vcluster.storage": "syncer.storage",
    "vcluster.replicas": "syncer.replicas, with an external datastore",
    "networking": "mapServices and fallbackHostDns",
}
"""Where the layout before 0.20 has settings that are often misplaced."""
_HOST_ACCESS = {
    "sync.toHost.persistentVolumes.enabled sync.persistentvolumes.enabled": "create PersistentVolumes on the host, "
    "including hostPath volumes",
    "sync.toHost.storageClasses.enabled sync.storageclasses.enabled": "create StorageClasses on the host",
    "sync.toHost.priorityClasses.enabled sync.priorityclasses.enabled": "create PriorityClasses on the host, and "
    "preempt the pods of others",
    "sync.toHost.networkPolicies.enabled sync.networkpolicies.enabled": "create NetworkPolicies on the host; policies "
    "add up, so one that allows everything ends the isolation of its pods",
    "sync.fromHost.nodes.syncBackChanges sync.nodes.syncNodeChanges": "change the labels and taints of host nodes",
    "networking.advanced.fallbackHostCluster fallbackHostDns": "resolve the names of all Services of the host",
}
"""Switches in both layouts, with what each lets the guest's administrator do."""
_NAME = re.compile(DNS_LABEL)
TOP_KEY = re.compile(
    r'(?m)(?:^|")(?:sync|controlPlane|policies|networking|vcluster|syncer|isolation|exportKubeConfig|mapServices'
    r'|privateNodes)"?:'
)


@cache
def _keys(layout: str) -> dict[str, dict[str, str]]:
    """Returns the keys of a layout by their parent, each with its entry in ``values_keys.yaml``."""
    parents = yaml_io.load(
        Path(__file__).with_name("values_keys.yaml").read_text(), scalars="k8sha"
    )[layout]
    return {
        parent.strip("."): {key.strip("-?#"): key for key in keys.split()}
        for parent, keys in parents.items()
    }


def find(root: Node, paths: str) -> Node | None:
    """Returns the first value that is set at one of the paths, which are separated by spaces."""
    for path in paths.split():
        node = root.get(*path.split("."))
        if node:
            return node
    return None


def _at(node: Node) -> FieldPath:
    return FieldPath({}, node=node)


def switched_on(root: Node, paths: str) -> Node | None:
    """Returns the value that `find` returns, if it is true."""
    node = find(root, paths)
    return node if node and node.value in (True, "true") else None


def recognizes(root: Node) -> bool:
    """Whether a YAML document holds vcluster's values, in either layout."""
    has_distribution = re.search(r"k[03]s", root.text("vcluster", "image") or "")
    return bool(has_distribution or find(root, f"{_CURRENT_MARKS} {_LEGACY_MARKS}"))


def are_in(text: str) -> bool:
    """Whether a file holds vcluster's values. It is parsed only if it has one of their top-level keys."""
    if not TOP_KEY.search(text):
        return False
    documents, _ = tree.parse(text)
    return any(recognizes(document.root) for document in documents)


def mistakes(root: Node) -> Iterator[Finding]:
    """Yields all mistakes in the values.

    Values with keys of both layouts are judged by the layout that has more of them.
    """
    unknown = {layout: list(_unknown_keys(root, layout)) for layout in ("current", "legacy")}
    is_legacy = len(unknown["legacy"]) < len(unknown["current"])
    yield from unknown["legacy" if is_legacy else "current"]
    yield from _legacy(root) if is_legacy else _current(root)
    level = find(root, "policies.podSecurityStandard isolation.podSecurityStandard")
    if level and level.value not in ("", *LEVELS):
        yield INVALID.failed(
            "pod-security-level", _at(level), "no such level", f"write one of {', '.join(LEVELS)}"
        )

    for paths, to_host in (
        ("networking.replicateServices.toHost mapServices.fromVirtual", True),
        ("networking.replicateServices.fromHost mapServices.fromHost", False),
    ):
        mappings = find(root, paths)
        if mappings:
            yield from service_mappings(mappings, to_host=to_host)

    yield from host_access(root)


def _unknown_keys(parent: Node, layout: str) -> Iterator[Finding]:
    """Yields the unknown keys, removed keys and values of a wrong type below a node."""
    allowed = _keys(layout).get(parent.field)
    if not allowed:
        return

    other = _keys("legacy" if layout == "current" else "current")
    for name, node in parent.entries.items():
        entry = allowed.get(name, "")
        # An entry ends with ? for a boolean and with # for an integer. It starts with - if the key was removed.
        expected = {"?": bool, "#": int}.get(entry[-1:])
        has_other_type = node.value is not None and type(node.value) is not expected
        if not entry:
            matches = get_close_matches(name[:80], list(allowed), n=1, cutoff=0.8)
            near = matches[0] if matches else None
            yield _unknown_key(node, layout, near, in_other=name in other.get(parent.field, {}))
        elif entry.startswith("-"):
            message = "vcluster 0.36 rejects it"
            remedy = (
                "remove the key before you upgrade; vcluster's release notes name its replacement"
            )
            yield INVALID.failed(f"removed-key:{node.field}", _at(node), message, remedy, "warning")
        elif expected and has_other_type and "$" not in node.raw:
            kind = "true or false" if expected is bool else "an integer"
            message = f"expected {kind}, got {describe_type(node)}"
            remedy = f"write {kind}, without quotes"
            yield INVALID.failed(f"wrong-type:{node.field}", _at(node), message, remedy)
        elif node.field in _keys(layout) and _is_literal_text(node):
            message = "expected a mapping, got a string"
            remedy = "write KEY: VALUE, with a plain space after the colon"
            yield INVALID.failed(f"wrong-type:{node.field}", _at(node), message, remedy)
        else:
            yield from _unknown_keys(node, layout)


def _is_literal_text(node: Node) -> bool:
    """Whether a node is a string without a variable or a template."""
    text = node.text()
    if not text:
        return False
    return "$" not in text and "{{" not in text


def _unknown_key(node: Node, layout: str, near: str | None, *, in_other: bool) -> Finding:
    """Describes an unknown key. ``near`` is a similar valid key, and ``in_other`` says that the other layout has
    it."""
    code = f"unknown-key:{node.field}"
    remedy = f"write {near}, or remove the key" if near else "remove the key"
    if layout == "legacy":
        origin = (
            "it is a key of vcluster 0.20 and later"
            if in_other
            else "no chart of vcluster has this key"
        )
        remedy = f"use {_MOVED[node.field]}" if node.field in _MOVED else remedy
        return INVALID.failed(
            code, _at(node), f"{origin}; charts before 0.20 silently ignore it", remedy
        )

    if in_other:
        message = "it is a key of the layout before 0.20, and later charts reject it"
        return INVALID.failed(
            code, _at(node), message, "move the setting to its place in vcluster.yaml"
        )

    message = "vcluster 0.20 to 0.36 have no such key, and reject the values"
    # A later release may add it.
    return INVALID.failed(code, _at(node), message, remedy, None if near else "warning")


def _current(root: Node) -> Iterator[Finding]:
    """Yields the settings that contradict each other in the current layout of the values."""
    stores = _enabled(root, [f"controlPlane.backingStore.{store}" for store in _STORES])
    if len(stores) > 1:
        message = f"{stores[0].field} is set too"
        yield INVALID.failed("several-stores", _at(stores[1]), message, "enable only one")

    replicas = find(root, "controlPlane.statefulSet.highAvailability.replicas")
    # Also true if no store is enabled: SQLite is the default.
    uses_sqlite = all("database.embedded" in store.field for store in stores)
    if replicas and type(replicas.value) is int and replicas.value > 1 and uses_sqlite:
        message = "with the embedded SQLite database, which is the default, vcluster refuses to run several replicas"
        remedy = "create the vcluster with controlPlane.backingStore.etcd.deploy.enabled, or keep one replica"
        yield INVALID.failed(
            "replicas-on-sqlite", _at(replicas), message, remedy, None if stores else "warning"
        )

    for kind in ("storageClasses", "priorityClasses"):
        inward = switched_on(root, f"sync.fromHost.{kind}.enabled")
        if inward and switched_on(root, f"sync.toHost.{kind}.enabled"):
            message = f"vcluster does not start if it syncs {kind} in both directions"
            remedy = f"disable sync.toHost.{kind}"
            yield INVALID.failed(f"both-directions:{kind}", _at(inward), message, remedy)

    paths = ["controlPlane.advanced.virtualScheduler", "controlPlane.distro.k8s.scheduler"]
    schedulers = _enabled(root, paths)
    if schedulers and not _enabled(root, ["sync.fromHost.nodes", "privateNodes"]):
        message = "the scheduler needs the host's nodes"
        remedy = "set sync.fromHost.nodes.enabled: true"
        location = _at(schedulers[0])
        yield INVALID.failed("scheduler-without-nodes", location, message, remedy, "warning")

    secrets = find(root, "exportKubeConfig.additionalSecrets")
    if secrets and secrets.members and root.text("exportKubeConfig", "secret", "name"):
        message = "exportKubeConfig.secret is set too"
        remedy = "move exportKubeConfig.secret into this list"
        yield INVALID.failed("two-exports", _at(secrets.members[0]), message, remedy)


def _enabled(root: Node, features: list[str]) -> list[Node]:
    """Returns the key ``enabled`` of each of the features that is switched on."""
    switches = [switched_on(root, f"{feature}.enabled") for feature in features]
    return [switch for switch in switches if switch]


def _legacy(root: Node) -> Iterator[Finding]:
    """Yields a warning about the layout before 0.20, and the mistakes that are specific to it."""
    message = "these values have the layout before 0.20, which the charts of 0.20 and later reject"
    remedy = (
        "pin the chart's version, or correct the other findings and run vcluster convert config"
    )
    yield INVALID.failed(
        "legacy-layout", _at(next(iter(root.entries.values()))), message, remedy, "warning"
    )
    namespace = find(root, "isolation.namespace")
    if namespace and "{{" in namespace.raw:
        message = "Helm does not expand templates in values, so this is not the name of a namespace"
        yield INVALID.failed(
            "not-expanded", _at(namespace), message, "remove it; the release's namespace is used"
        )

    replicas = find(root, "replicas syncer.replicas vcluster.replicas")
    datastore = any("datastore" in node.raw.lower() for node in root.walk())
    on_sqlite = "k3s" in (root.text("vcluster", "image") or "") and not switched_on(
        root, "embeddedEtcd.enabled"
    )
    if (
        replicas
        and type(replicas.value) is int
        and replicas.value > 1
        and on_sqlite
        and not datastore
    ):
        message = (
            "without an external datastore, each replica of k3s would have its own SQLite database"
        )
        remedy = "set K3S_DATASTORE_ENDPOINT in vcluster.env, or keep one replica"
        yield INVALID.failed("replicas-on-sqlite", _at(replicas), message, remedy, "warning")

    arguments = find(root, "vcluster.extraArgs")
    if arguments:
        for argument in arguments.members:
            if argument.raw.startswith("--service-cidr"):
                message = "Services get their addresses from the host, so any range but the host's breaks them"
                remedy = "remove the argument; vcluster detects the host's range"
                yield INVALID.failed("service-range", _at(argument), message, remedy, "warning")


def service_mappings(mappings: Node, *, to_host: bool) -> Iterator[Finding]:
    """Yields the invalid names in a list of replicated Services.

    A name in the guest is NAMESPACE/NAME. On the host, a target has no namespace, and a source may have one.
    """
    # The allowed numbers of parts between slashes.
    forms = {"from": {2}, "to": {1}} if to_host else {"from": {1, 2}, "to": {2}}
    for mapping in mappings.members:
        for key, lengths in forms.items():
            node = mapping.get(key)
            if node is None or "$" in node.raw:
                continue

            parts = re.sub(r"\{\{.*?}}", "x", node.raw).split("/")
            if len(parts) not in lengths or not all(map(_NAME.fullmatch, parts)):
                form = "NAMESPACE/NAME" if 2 in lengths else "NAME"
                cause = "a mapping has no wildcards" if "*" in node.raw else f"expected {form}"
                remedy = f"write one mapping for each Service, with {key}: {form}"
                yield INVALID.failed(
                    "service-mapping", _at(node), f"no Service is replicated: {cause}", remedy
                )

            if "{{" in node.raw:
                message = "Helm does not expand templates in values"
                yield INVALID.failed(
                    "not-expanded", _at(node), message, "write the name itself", "warning"
                )


def host_access(root: Node) -> Iterator[Finding]:
    """Yields the settings that give the guest's administrator access to the host."""
    for paths, ability in _HOST_ACCESS.items():
        node = switched_on(root, paths)
        if node:
            remedy = f"unless the administrator is trusted, set {node.field}: false once no workload depends on it"
            # "sync.toHost.storageClasses.enabled ..." gives "host-access:storageClasses", in both layouts.
            code = f"host-access:{paths.split()[0].removesuffix('.enabled').rpartition('.')[2]}"
            yield NOT_CONFINED.failed(
                code, _at(node), f"the guest's administrator can {ability}", remedy
            )


_VALUES = ConfigFormat(are_in, invalid=INVALID, name="the values of vcluster")


@lint_rule(INVALID, NOT_CONFINED, files=_VALUES)
def _file_mistakes(at: FieldPath, _: Scope) -> Iterator[Finding]:
    if at.node and recognizes(at.node):
        yield from mistakes(at.node)


CONFIG_FORMATS = formats_in(__name__)

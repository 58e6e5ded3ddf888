"""Formats a fix as ``kubectl`` commands and as YAML."""

from __future__ import annotations

import copy
import json
import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.core import commands
from pytest_k8sha.core.combined_fix import REPLACE
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.core.text import printable
from pytest_k8sha.results.problems.cause_table import cause_table

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change, Fix
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.problems import Problem

_SPREAD = "topologySpreadConstraints"
_DEFAULTS = {("protocol", "TCP"), ("apiGroup", "rbac.authorization.k8s.io")}
"""What the API server adds to the ports of a NetworkPolicy and to the subjects of a binding."""


def command(change: Change, *, kubeconfig: str = "", context: str = "") -> str:
    """Returns one line for a POSIX shell that makes the change, and touches no other object."""
    options = commands.options(kubeconfig=kubeconfig, context=context)
    if change.action == "create":
        return _pipe(change.body, commands.command("kubectl {} create -f -", options))

    line = commands.command("kubectl {}", options)
    if change.namespace:
        line = commands.command("kubectl {} -n {}", options, change.namespace)

    patch = ""
    if change.action == "patch":
        patch = f" {commands.command('--type {} -p {}', change.patch_type, _json(change.body))}"

    if not change.name.isprintable():  # JSON can express every name, unlike an argument
        reference = {
            "apiVersion": change.api_version,
            "kind": change.kind,
            "metadata": {"name": change.name},
        }
        return _pipe(reference, f"{line} {commands.command('{} -f -', change.action)}{patch}")

    group, _, version = change.api_version.rpartition("/")
    resource = f"{change.kind.lower()}.{version}.{group}" if group else change.kind.lower()
    # Not `-- NAME`: an option that the user appends, such as --dry-run=server, would then be read as another name.
    template = "{} {} {}" if change.name[:1].isalnum() else "{} {}/{}"
    return f"{line} {commands.command(template, change.action, resource, change.name)}{patch}"


def replay_line(problem: Problem) -> str:
    """Returns the command that replays the problem of a fault search, on one line so that it can be copied."""
    return printable(f"replay: {problem.replay}").replace("\n", " ")


def _json(data: object) -> str:
    return json.dumps(data, separators=(",", ":"))


def _pipe(data: object, line: str) -> str:
    return f"printf %s {commands.quote(_json(data))} | {line}"


def _yaml(data: object, *, sort_keys: bool = False) -> str:
    from pytest_k8sha.core import yaml_io

    return yaml_io.dump(data, sort_keys=sort_keys)


def as_yaml(change: Change) -> str:
    """Returns the patch or manifest. Empty for a deletion."""
    return "" if change.body is None else _yaml(change.body)


def as_kustomize(change: Change) -> str:
    """Returns a patch as the ``patches`` of a Kustomization. Empty if the object's manager takes none."""
    if not change.patch_field:
        return ""

    return kustomize_patches([change])


def kustomize_patches(changes: Iterable[Change], *, default_namespace: str | None = None) -> str:
    """Returns patches and deletions as the ``patches`` of one Kustomization. Empty if there are none.

    ``default_namespace`` is where the manifests without a namespace are deployed, if that is known.
    """
    entries = []
    for change in changes:
        target = _yaml([{"target": _kustomize_target(change, default_namespace)}], sort_keys=True)
        for body in _kustomize_bodies(change):
            entries.append(f"{target}  patch: |\n{textwrap.indent(_yaml(body), '    ')}")

    return "patches:\n" + "".join(entries) if entries else ""


def _kustomize_target(change: Change, default_namespace: str | None) -> dict[str, str]:
    # Kustomize reads the name and the namespace of a target as regular expressions.
    target = {"kind": change.kind, "name": re.escape(change.name).replace("\\-", "-")}
    if not change.namespace:
        return target

    # Kustomize treats a manifest without a namespace as one in `default`.
    may_lack_namespace = default_namespace in {None, change.namespace}
    target["namespace"] = f"{change.namespace}|default" if may_lack_namespace else change.namespace
    return target


def _kustomize_bodies(change: Change) -> list[Any]:
    """Returns the patches that make a change in Kustomize.

    A JSON patch sets the spread constraints, because Kustomize mishandles `REPLACE` if a manifest has none.
    """
    if change.patch_type == "json":
        return [_for_manifest(change.body)]

    fields = {"$patch": "delete"} if change.action == "delete" else copy.deepcopy(change.body)
    body = {
        "apiVersion": change.api_version,
        "kind": change.kind,
        "metadata": {},
        **fields,
    }
    body["metadata"]["name"] = change.name
    pod = value_at(body, "spec.template.spec") or {}
    for key, names in change.container_order.items():
        if pod.get(key) and change.patch_type == "strategic":
            pod[key] = _in_order(pod[key], names)

    if _SPREAD not in pod or not (change.patch_type == "merge" or REPLACE in pod[_SPREAD]):
        return [body]

    constraints = [item for item in pod.pop(_SPREAD) if item != REPLACE]
    return [body, [{"op": "add", "path": f"/spec/template/spec/{_SPREAD}", "value": constraints}]]


def _in_order(patched: list[dict[str, Any]], names: list[str]) -> list[dict[str, Any]]:
    """Returns the containers of a patch, after the names of those that come before them in the pod.

    Kustomize moves the containers of a patch to the front, and the kubelet starts containers in their order.
    """
    by_name = {container.get("name"): container for container in patched}
    if not by_name.keys() <= set(names):
        return patched

    last = max(index for index, name in enumerate(names) if name in by_name)
    return [by_name.get(name, {"name": name}) for name in names[: last + 1]]


def _for_manifest(patch: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Adapts a JSON patch for a live object to its manifest, which may lack the fields that the API server adds.

    A test of a value with such a field becomes a test of each other field.
    """
    operations = []
    for operation in patch:
        if operation["op"] != "test":
            operations.append(operation)
            continue

        fields = list(_scalars(operation["value"], operation["path"]))
        certain = [(path, value) for path, value in fields if not _may_be_default(path, value)]
        if certain == fields:
            operations.append(operation)
        else:
            operations += [{"op": "test", "path": path, "value": value} for path, value in certain]
    return operations


def _scalars(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Yields each scalar in a value, with its JSON pointer."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _scalars(item, f"{path}/{key.replace('~', '~0').replace('/', '~1')}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _scalars(item, f"{path}/{index}")
    else:
        yield path, value


def _may_be_default(path: str, value: Any) -> bool:
    return (path.rpartition("/")[2], value) in _DEFAULTS


def unresolved(problem: Problem) -> list[Offender]:
    """Returns the findings that remain after the fix of a problem, which is then partial. A finding of another check
    shows the same cause, and goes away with it, unless the cause has independent parts."""
    if not problem.fix:
        return []

    if problem.parts:
        remaining: list[Offender] = []
        for part in problem.to_fix:
            remaining += unresolved(part) if part.fix else part.findings
        return remaining

    without_fix = [finding for finding in problem.findings if not (finding.fix or finding.accepted)]
    cause = cause_table().causes.get(problem.cause)
    if cause and cause.parts:
        return without_fix

    checks = {finding.check for finding in problem.findings if finding.fix}
    return [finding for finding in without_fix if finding.check in checks]


def warnings(fix: Fix) -> list[str]:
    """Returns the reasons why the commands of a fix must not be run as they are."""
    return [*redaction_warnings(fix), *ownership_warnings(fix)]


def redaction_warnings(fix: Fix) -> list[str]:
    """Returns a warning for each object whose change has a redacted value."""
    redacted = []
    for change in fix.changes:
        text = _json([change.name, change.body])
        if MASK in text or PLACEHOLDER.search(text):
            redacted.append(
                f"a value in the change to {change.kind} {change.name} was redacted: put in the real value first"
            )
    return list(dict.fromkeys(redacted))


def ownership_warnings(fix: Fix) -> list[str]:
    """Returns a warning for each object whose manager would revert the change."""
    return list(
        dict.fromkeys(_ownership_warning(change) for change in fix.changes if change.managed_by)
    )


def _ownership_warning(change: Change) -> str:
    if change.action == "create":
        return f"{change.managed_by} manages the related objects: add {change.kind} {change.name} there"
    return f"{change.managed_by} manages {change.kind} {change.name} and would revert a direct change: make it there"

"""Derives what a remote chart provides and needs, without the network: from ``packages.toml``, its name and its values.

What follows from only a name or only a value carries a doubt.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.systems.gitops.first_sync.graph import Provider
from pytest_k8sha.systems.gitops.first_sync.model import (
    CRD,
    Key,
    definition_key,
    namespace_key,
    operator_key,
)
from pytest_k8sha.systems.gitops.first_sync.needs import storage_class_key

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.graph import Step
    from pytest_k8sha.systems.gitops.first_sync.model import RemotePackage
    from pytest_k8sha.systems.gitops.first_sync.needs import SyncPlan

_SWITCHES = {
    "servicemonitor": definition_key("monitoring.coreos.com", "ServiceMonitor"),
    "podmonitor": definition_key("monitoring.coreos.com", "PodMonitor"),
    "prometheusrule": definition_key("monitoring.coreos.com", "PrometheusRule"),
    "certmanager": definition_key("cert-manager.io", "Certificate"),
}
"""The usual names of the values with which a chart renders a custom resource."""
_SWITCH = re.compile(rf"(?:^|\.)({'|'.join(_SWITCHES)})s?(?:\.?enabled?|\.create)?$")
_CRD_SWITCH = re.compile(r"(install|manage|create)?crds?(\.(enabled|create|install))?")
_ROLE_SUFFIX = re.compile(r"(-(operator|controller|manager|crds?|helm|charts?|k8s|system))+$")
_COMMON_WORDS = {"k8s", "x-k8s", "kubernetes", "config", "app", "apps", "operator", "cluster"}


@cache
def _table() -> dict[str, Object]:
    return tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))


@cache
def _facts(name: str) -> Object:
    """Returns the entry of the table for a chart, or for the last part of a path that has one."""
    for part in reversed(name.split("/")):
        facts = _table().get(re.sub(r"-crds?$", "", part))
        if facts:
            return facts
    return {}


@cache
def _stems(name: str) -> set[str]:
    """Returns the words by which a name may appear in an API group: ``queue`` for ``queue-operator``."""
    parts = name.lower().split("/")
    return {*parts, *(_ROLE_SUFFIX.sub("", part) for part in parts)} - _COMMON_WORDS


@cache
def names_for(group: str) -> list[str]:
    """Returns the well-known packages that define an API group."""
    return [name for name, facts in _table().items() if group in facts.get("defines", ())]


def may_have_anything(package: RemotePackage) -> bool:
    """Whether it may be a collection of the CRDs and namespaces of others."""
    return not _facts(package.name) and (not package.is_chart or "crd" in package.name)


def defines(package: RemotePackage, definition: Key) -> bool:
    """Whether a package is known or likely to install a CRD."""
    facts = _facts(package.name)
    if facts:
        matches = definition.group in facts.get("defines", ())
    elif names_for(definition.group) and not may_have_anything(package):
        matches = False  # such as the chart grafana, which is not grafana-operator
    else:
        kind = definition.name.lower()
        words = {*definition.group.split(".")[:-1], kind, f"{kind}s"}
        matches = not words.isdisjoint(_stems(package.name))
    return matches and _installs_crds(package, facts)


def _installs_crds(package: RemotePackage, facts: Object) -> bool:
    if not package.is_chart or "crd" in package.name:
        return True
    if package.skips_crds and facts.get("in_crds_folder"):
        return False
    if "only_with" in facts:
        is_enabled = any(value_at(package.values, path) for path in facts["only_with"])
        return is_enabled or package.has_other_values

    return False not in _crd_switches(package)


def _crd_switches(package: RemotePackage) -> list[object]:
    """Returns the values, such as ``crds.enabled``, that say whether a chart installs its CRDs."""
    return [
        value for path, value in _settings(package.values) if _CRD_SWITCH.fullmatch(path.lower())
    ]


def _settings(values: Object, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yields each value with its path, except for the other settings of a part that is disabled."""
    if values.get("enabled") is False:
        yield f"{prefix}enabled", False
        return

    for name, value in values.items():
        if isinstance(value, dict):
            yield from _settings(value, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", value


def add(
    plan: SyncPlan, package: RemotePackage, *, defined: Step, checked: Step, applied: Step
) -> Step:
    """Adds a package, and returns the step after which it is healthy.

    Its CRDs are there after the step ``defined``, and the step ``checked`` needs those of its custom resources.
    """
    facts = _facts(package.name)
    healthy = plan.step(applied.sync, applied)
    plan.packages[package] = defined

    for name in facts.get("storage_classes", ()):
        plan.provide(storage_class_key(name), Provider(applied, package))
    if "crd" not in package.name:
        for group in facts.get("defines", ()):
            plan.provide(operator_key(group), Provider(healthy, package))
        for name in facts.get("uses", ()):
            kind, _, group = name.partition(".")
            plan.require(checked, definition_key(group, kind), package)

    if package.is_chart and package.namespace:
        doubt = f"{package} was not rendered, and may create the namespace"
        plan.require(applied, namespace_key(package.namespace), package, doubt)

    for path, value in _settings(package.values):
        key = _needed_for(path.lower(), value, package.namespace)
        if key is None or key.group in facts.get("only_if_served", ()):
            continue
        if key.kind == CRD and defines(package, key):
            continue

        doubt = f"{package} was not rendered, and the need follows from its value {path}"
        plan.require(checked if key.kind == CRD else healthy, key, package, doubt)
    return healthy


def _needed_for(path: str, value: object, namespace: str) -> Key | None:
    """Returns the object that a value of a chart usually refers to."""
    if value is True:
        switch = _SWITCH.search(path)
        return _SWITCHES[switch[1]] if switch else None
    if not isinstance(value, str):
        return None

    if path.endswith(("existingsecret", "existingsecretname", "secretkeyref.name")):
        return Key("", "Secret", namespace, value)
    if path.endswith(("storageclass", "storageclassname")):
        return storage_class_key(value)
    if path.endswith("priorityclassname"):
        return Key("scheduling.k8s.io", "PriorityClass", "", value)
    return None


def add_definitions(plan: SyncPlan) -> None:
    """Makes the packages the providers of the CRDs that anything needs. Call it once all resources are added."""
    needed = dict.fromkeys(need.key for need in plan.needs() if need.key.kind == CRD)
    for package, defined in plan.packages.items():
        for definition in needed:
            if defines(package, definition):
                plan.provide(definition, Provider(defined, package, _doubt(package, definition)))


def _doubt(package: RemotePackage, definition: Key) -> str:
    """Returns why a package that `defines` a CRD may not do so."""
    if package.has_other_values:
        return f"{package} has values that were not read"
    if _facts(package.name):
        return ""

    # An operator that is named after the API group, and that is configured to install its CRDs.
    is_operator = package.name.endswith(("-operator", "-controller")) and package.manages_crds
    is_namesake = not _stems(package.name).isdisjoint(definition.group.split("."))
    if is_namesake and (is_operator or True in _crd_switches(package)):
        return ""
    return f"{package} was not read, and only its name suggests that it has the CRD"

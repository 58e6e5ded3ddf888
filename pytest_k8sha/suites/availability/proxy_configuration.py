"""Applies the linter's rules to the configuration files that the workloads of a cluster mount from ConfigMaps."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.rules.lint import skipped, text_files
from pytest_k8sha.rules.lint.engine.finding import severity_of, source_of
from pytest_k8sha.rules.workloads.results import code_of

if TYPE_CHECKING:
    import re

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.lint.text_files import TextFormat
    from pytest_k8sha.rules.workloads.objects import Object


def judge_files(
    cluster: Cluster,
    namespaces: Collection[str],
    judge: Judge,
    text_format: TextFormat,
    warnings: Collection[str],
    *,
    preprocessed: re.Pattern[str] | None = None,
) -> None:
    """Fails each ConfigMap that has an error, or a warning with one of these cause codes. The files of one namespace
    are compared with each other. ``preprocessed`` finds a line that makes the rules skip a file."""
    text_format = replace(text_format, preprocessed=preprocessed or text_format.preprocessed)
    by_namespace: dict[str, dict[str, Object]] = {}
    for namespace, name in dict.fromkeys(
        _mounted(cluster, namespaces, text_format.program.lower())
    ):
        config_map = cluster.resource("v1", "ConfigMap").find(name, namespace)
        if config_map:
            by_namespace.setdefault(namespace, {})[name] = config_map
            for key in text_files.templates_in(config_map, text_format):
                judge.skipped(config_map, f"{key} is a template")
        else:
            judge.skipped(
                ObjectRef("ConfigMap", name, namespace),
                "a workload mounts it, but it does not exist",
            )

    for config_maps in by_namespace.values():
        checked, mistakes = text_files.lint_config_maps(config_maps.values(), [text_format])
        names = {name_of(obj) for obj in checked}
        failing = (
            mistake
            for mistake in mistakes
            if severity_of(mistake) == "error" or mistake.code in warnings
        )
        by_name = grouped((name_of(source_of(mistake).obj), mistake) for mistake in failing)
        for name, config_map in config_maps.items():
            errors = by_name.get(name, [])
            unchecked = text_files.unchecked_in(config_map, [text_format])
            reasons = "; ".join(
                f"{key}: {reason}"
                for key, reason in unchecked.items()
                if reason != skipped.TEMPLATE
            )
            if not errors and (name not in names or skipped.PREPROCESSED in unchecked.values()):
                if reasons:
                    judge.inconclusive(config_map, f"its file was not checked ({reasons})")
                continue

            judge.that(
                not errors,
                config_map,
                seen="; ".join(f"{source_of(m).path[-1]}: {m.seen}" for m in errors)
                or "no rule found an error",
                remedy="; ".join(dict.fromkeys(mistake.remedy for mistake in errors)),
                code=code_of("misconfigured", (mistake.code for mistake in errors)),
            )

    if not judge.findings:
        raise SystemAbsent(
            f"no workload runs {text_format.program} with a configuration file from a ConfigMap"
        )


def _mounted(
    cluster: Cluster, namespaces: Collection[str], program: str
) -> Iterator[tuple[str, str]]:
    """Yields the namespace and name of the ConfigMaps of each workload that has the program in the name of an image."""
    for kind in ("Deployment", "DaemonSet", "StatefulSet"):
        lists = [cluster.snapshot.current("apps/v1", kind, namespace) for namespace in namespaces]
        for workload in (
            obj for objects in lists or [cluster.snapshot.list("apps/v1", kind)] for obj in objects
        ):
            spec = workload["spec"]["template"]["spec"]
            if any(
                program in container.get("image", "").rpartition("/")[2]
                for container in spec["containers"]
            ):
                names = (value_at(volume, "configMap.name") for volume in spec.get("volumes") or ())
                yield from ((workload["metadata"]["namespace"], name) for name in names if name)

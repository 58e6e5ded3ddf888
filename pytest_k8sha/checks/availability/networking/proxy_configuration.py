"""Applies the linter's rules to the configuration files that the workloads of a cluster mount from ConfigMaps."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.engine.finding import severity_of, source_of
from pytest_k8sha.lint.for_systems import text_files
from pytest_k8sha.lint.sources import skipped
from pytest_k8sha.models.workloads.results import code_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.for_systems.text_files import TextFormat


def judge_files(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    judge: Judge,
    text_format: TextFormat,
    warnings: Collection[str],
) -> None:
    """Fails each ConfigMap that has an error, or a warning with one of these cause codes. The files of one namespace
    are compared with each other."""
    mounted = dict.fromkeys(_mounted_config_maps(cluster, namespaces, text_format.program.lower()))

    by_namespace: dict[str, dict[str, Object]] = {}
    for namespace, name in mounted:
        config_map = cluster.resource("v1", "ConfigMap").find(name, namespace)
        if not config_map:
            ref = ObjectRef("ConfigMap", name, namespace)
            judge.skipped(ref, "a workload mounts it, but it does not exist")
            continue

        by_namespace.setdefault(namespace, {})[name] = config_map
        for key in text_files.templates_in(config_map, text_format):
            judge.skipped(config_map, f"{key} is a template")

    for config_maps in by_namespace.values():
        _judge_config_maps(judge, config_maps, text_format, warnings)

    if not judge.findings:
        raise SystemAbsent(
            f"no workload runs {text_format.program} with a configuration file from a ConfigMap"
        )


def _judge_config_maps(
    judge: Judge, config_maps: dict[str, Object], text_format: TextFormat, warnings: Collection[str]
) -> None:
    """Lints the ConfigMaps of one namespace together, and reports one finding for each."""
    checked, mistakes = text_files.lint_config_maps(config_maps.values(), [text_format])
    checked_names = {name_of(obj) for obj in checked}
    failing = [m for m in mistakes if severity_of(m) == "error" or m.code in warnings]
    errors_by_name = grouped((name_of(source_of(mistake).obj), mistake) for mistake in failing)

    for name, config_map in config_maps.items():
        errors = errors_by_name.get(name, [])
        unchecked = text_files.unchecked_in(config_map, [text_format])

        # Having no error proves nothing about a file that the rules did not read.
        if not errors and (name not in checked_names or skipped.PREPROCESSED in unchecked.values()):
            # Templates are already reported as skipped.
            reasons = [f"{key}: {why}" for key, why in unchecked.items() if why != skipped.TEMPLATE]
            if reasons:
                judge.inconclusive(config_map, f"its file was not checked ({'; '.join(reasons)})")
            continue

        observations = [f"{source_of(error).path[-1]}: {error.seen}" for error in errors]
        remedies = dict.fromkeys(error.remedy for error in errors)
        judge.that(
            not errors,
            config_map,
            seen="; ".join(observations) or "no rule found an error",
            remedy="; ".join(remedies),
            code=code_of("misconfigured", (error.code for error in errors)),
        )


def _mounted_config_maps(
    cluster: ConnectedCluster, namespaces: Collection[str], program: str
) -> Iterator[tuple[str, str]]:
    """Yields the namespace and name of the ConfigMaps of each workload that has the program in the name of an image."""
    workloads: list[Object] = []
    for kind in ("Deployment", "DaemonSet", "StatefulSet"):
        for namespace in namespaces:
            workloads += cluster.snapshot.current("apps/v1", kind, namespace)
        if not namespaces:
            workloads += cluster.snapshot.list("apps/v1", kind)

    for workload in workloads:
        spec = workload["spec"]["template"]["spec"]
        if not any(image_of(container).mentions(program) for container in long_running(spec)):
            continue

        for volume in spec.get("volumes") or ():
            name = value_at(volume, "configMap.name")
            if name:
                yield workload["metadata"]["namespace"], name

"""Runs kustomize and helm on local files. Their error output may quote a Secret, so it is never shown."""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.core import commands, limits
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable
from pytest_k8sha.rules.lint.api_versions import SERVED
from pytest_k8sha.rules.lint.skipped import NEEDS_VALUE, ReleaseKind
from pytest_k8sha.rules.lint.unrendered import CHART, Package, real_path

TIMEOUT = 60.0
OUTPUT_SIZE = 32 * limits.MIB

_OFFLINE = {"KUBECONFIG": os.devnull, "KUBERNETES_MASTER": "none://none", "GIT_ALLOW_PROTOCOL": "none"}
"""Some distributions of kubectl ask the default server for its version, whatever the subcommand."""
_REASONS = {"missing in charts/": "a dependency is not in charts/", "execution error at": NEEDS_VALUE}


@dataclass(frozen=True)
class Release:
    """How a folder is deployed. ``path`` is relative to the root of the repository, and None if it is in another one.
    ``namespace`` is for objects without one, and ``overlay`` has the fields of a kustomization that are applied last.
    ``values`` are the values of a chart, lowest precedence first: mappings, or files relative to the chart."""

    path: str | None = None
    namespace: str = ""
    name: str = ""
    overlay: Mapping[str, Any] = field(default_factory=dict)
    values: Sequence[Mapping[str, Any] | str] = ()
    variables: Mapping[str, str] | None = field(default=None, repr=False)
    recursive: bool = True
    obstacle: str = ""


Objects = Callable[[str], Sequence[dict[str, Any]]]
"""Returns the objects of a kind that the same cluster gets."""


@dataclass(frozen=True)
class LocalReleaseKind(ReleaseKind):
    """A kind of release that the linter follows if it deploys a folder of the repository."""

    release: Callable[[dict[str, Any], Objects], Release]


def render(package: Package, folder: Path, release: Release) -> tuple[str, str]:
    """Returns the manifests of a package, or else why it was not rendered, with the command that renders it."""
    from pytest_k8sha.core import temporary

    is_chart, options = package.file.name == CHART, commands.Options(sorted(package.options))
    template = "helm template {} {}" if is_chart else "kubectl kustomize {} {}"
    text, reason = "", package.obstacle or release.obstacle
    if not reason:
        with temporary.folder() as scratch:
            candidates = (_helm if is_chart else _kustomize)(package, folder, release, scratch)
            text, reason = _run(candidates)
            examples = sorted(folder.glob("ci/*-values.yaml"))  # the convention of chart-testing
            if reason and is_chart and examples and release.path is None:
                text, again = _run(_helm(package, folder, Release(values=[f"ci/{examples[0].name}"]), scratch))
                reason = again and reason
    return text, reason and f"{reason}; run `{commands.command(template, options, folder)} | k8sha lint -`"


def _helm(package: Package, folder: Path, release: Release, scratch: Path) -> list[list[str]]:
    files = []
    for number, values in enumerate(release.values):
        files.append(real_path(folder / values) if isinstance(values, str) else scratch / f"{number}.json")
        if not isinstance(values, str):
            files[-1].write_text(json.dumps(values, ensure_ascii=False), errors="replace")
    name = re.sub(r"[^a-z0-9]+", "-", (release.name or package.chart_name).lower())[:53].strip("-") or "release"
    kinds = ",".join(f"{version},{version}/{kind}" for kind, version in SERVED.items())
    quoted = ['"' + str(file).replace('"', '""') + '"' for file in files]  # helm reads the option as CSV
    options = commands.options(namespace=release.namespace or "default", values=quoted, api_versions=kinds)
    # Validation would download what values.schema.json refers to, also for packaged subcharts.
    template = "helm template --skip-tests --skip-schema-validation=true {} {} {}"
    return [commands.argv(template, options, name, real_path(folder))]


def _kustomize(package: Package, folder: Path, release: Release, scratch: Path) -> list[list[str]]:
    target = real_path(folder)
    if release.overlay or package.file == folder:
        overlay = {"resources": ["."], **release.overlay}
        for key in overlay.keys() & {"resources", "components"}:
            overlay[key] = [os.path.relpath(target / name, real_path(scratch)) for name in overlay[key]]
        (scratch / "kustomization.yaml").write_text(json.dumps(overlay, ensure_ascii=False), errors="replace")
        target = scratch
    options = commands.options(load_restrictor="LoadRestrictionsNone")  # as Flux does
    return [commands.argv(line, options, target) for line in ("kustomize build {} {}", "kubectl kustomize {} {}")]


def _run(candidates: Sequence[Sequence[str]]) -> tuple[str, str]:
    from pytest_k8sha.core import processes

    argv = next((argv for argv in candidates if shutil.which(argv[0])), None)
    if argv is None:
        return "", f"{' or '.join(argv[0] for argv in candidates)} is not on PATH"
    env = {name: value for name, value in os.environ.items() if not name.startswith(("HELM_", "KUBE", "KUSTOMIZE_"))}
    env.setdefault("GOGC", "400")  # they end within seconds, so collecting garbage less often saves a seventh
    try:
        done = processes.run(argv, timeout=TIMEOUT, env=env | _OFFLINE | {"HELM_NO_PLUGINS": "1"}, check=False)
    except (ProgramFailed, ProgramUnavailable):
        return "", f"{argv[0]} did not start, or did not end within {TIMEOUT:g} s"
    if done.code:
        return "", next((reason for sign, reason in _REASONS.items() if sign in done.stderr), f"{argv[0]} failed")
    if len(done.stdout) > OUTPUT_SIZE:
        return "", f"its manifests are larger than {limits.size_text(OUTPUT_SIZE)}"
    return done.stdout, ""

"""Renders kustomizations and Helm charts into manifests, by running kustomize or helm on local files.

A `Package` is what is on the disk. A `Release` is how a controller, such as Flux or Argo CD, deploys it. `attempt`
renders a package with the settings of a release.

A failure counts against the package only if nothing else explains it. So after a failure the program must render an
empty package, which shows that it works. A kustomization is also left undecided if its files may be changed before
they are deployed, as a template or an encrypted file is.

The error output of both programs may quote a Secret, so it is never shown.
"""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands, limits
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable
from pytest_k8sha.lint.api_versions import SERVED
from pytest_k8sha.lint.sources.render_result import NoResultError, RenderResult, Status
from pytest_k8sha.lint.sources.skipped import ReleaseKind
from pytest_k8sha.lint.sources.unrendered import CHART, Package, real_path, text_of

if TYPE_CHECKING:
    from pytest_k8sha.core.runtime.processes import Completed

TIMEOUT = 60.0
OUTPUT_SIZE = 32 * limits.MIB

_OFFLINE = {
    "KUBECONFIG": os.devnull,
    "KUBERNETES_MASTER": "none://none",
    "GIT_ALLOW_PROTOCOL": "none",
}
"""The environment that keeps a renderer away from clusters and Git remotes. Some distributions of kubectl ask the
default server for its version, whatever the subcommand."""
_TEMPLATE = re.compile(r"(?m)^[^#\n\"']*(?:\{\{|\{%)|^\s*\$\{?\w+\}?\s*$")
"""Matches an unquoted expression of a template engine, and a variable that stands for whole lines."""
_BLOCK_SCALAR = re.compile(r"(?m)^( *)\S.*[|>][-+\d]* *\n(?:\1 .*\n| *\n)*")
"""Matches a line such as ``rules.yaml: |-`` with the indented text below it."""
_ENCRYPTED = b"\0GITCRYPT"
"""The first bytes of a file that git-crypt has encrypted."""
_MAX_RELEASE_NAME = 53
"""helm refuses a longer name."""


@dataclass(frozen=True)
class Release:
    """How a controller, such as Flux or Argo CD, deploys a folder.

    - ``path`` is relative to the root of the repository, and None if the folder is in another one.
    - ``namespace`` is for objects without one, and ``name`` is the name of a Helm release.
    - ``overlay`` has the fields of a kustomization that are applied last.
    - ``values`` are the values of a chart, lowest precedence first: mappings, or files relative to the chart.
    - ``variables`` are substituted for ``${NAME}``; None if the controller substitutes nothing.
    - ``recursive`` means that the subfolders of a plain folder are deployed too.
    - ``obstacle`` says why the linter cannot reproduce the release; empty if it can.
    - ``builds_folders`` means that the controller also runs kustomize on a folder without a kustomization file.
    - ``optional_files`` are the files of ``values`` that are left out if they do not exist.
    """

    path: str | None = None
    namespace: str = ""
    name: str = ""
    overlay: Mapping[str, Any] = field(default_factory=dict)
    values: Sequence[Mapping[str, Any] | str] = ()
    variables: Mapping[str, str] | None = field(default=None, repr=False)
    recursive: bool = True
    obstacle: str = ""
    builds_folders: bool = True
    optional_files: Sequence[str] = ()


Objects = Callable[[str], Sequence[dict[str, Any]]]
"""Returns the objects of a kind that the same cluster gets."""


@dataclass(frozen=True)
class LocalReleaseKind(ReleaseKind):
    """A kind of release that the linter follows if it deploys a folder of the repository."""

    release: Callable[[dict[str, Any], Objects], Release]


def explanation(outcome: RenderResult) -> str:
    """Returns why a package was not rendered, with what to do; empty if it was."""
    return outcome.reason and f"{outcome.reason}; run `{outcome.command} | k8sha lint -`"


def attempt(package: Package, folder: Path, release: Release) -> RenderResult:
    """Renders a package, or finds out whether it is broken. The result has the command with which a user can render
    it."""
    from pytest_k8sha.core import temporary

    is_chart = package.file.name == CHART
    if package.refusal:
        outcome = RenderResult(Status.REFUSED, package.refusal)
    elif package.obstacle or release.obstacle:
        outcome = RenderResult(Status.NOT_CHECKED, package.obstacle or release.obstacle)
    else:
        renderer = _render_chart if is_chart else _render_kustomization
        try:
            with temporary.folder() as scratch:
                outcome = renderer(package, folder, release, scratch)
        except NoResultError as error:
            outcome = RenderResult(Status.NOT_CHECKED, str(error))

    if outcome.status is Status.REFUSED and not is_chart:
        doubt = _other_cause(package, release)
        if doubt:
            outcome = RenderResult(Status.UNDECIDED, doubt)

    template = "helm template {} {}" if is_chart else "kubectl kustomize {} {}"
    command = commands.command(template, commands.Options(sorted(package.options)), folder)
    return replace(outcome, command=command)


def _render_chart(package: Package, folder: Path, release: Release, scratch: Path) -> RenderResult:
    """Renders a chart with the values of its release. Raises `NoResultError` if helm does not work."""
    from pytest_k8sha.lint.charts.diagnosis import Chart  # it imports tarfile

    helm = partial(_helm, package, release, scratch)
    is_deployed = release.path is not None

    # The chart may get values that the linter does not see: from substituted variables, from an override file of
    # Argo CD, or from a parent chart.
    if is_deployed:
        has_variables = release.variables is not None and "${" in repr(release.values)
        has_other_values = has_variables or any(folder.glob(".argocd-source*.yaml"))
    else:
        has_other_values = package.is_dependency

    absent = [name for name in release.optional_files if not (folder / name).is_file()]
    values = [layer for layer in release.values if layer not in absent]
    outcome = Chart(folder, values, helm, scratch, is_deployed, has_other_values).render()

    if outcome.status is not Status.RENDERED:
        # Blame the chart only if helm renders an empty one with the same options.
        control = scratch / "control"
        control.mkdir()
        (control / CHART).write_text("apiVersion: v2\nname: control\nversion: 1.0.0\n")
        if _helm(package, Release(), scratch, control, (), validate=False).code:
            raise NoResultError("helm does not work, or is older than 3.16")
    return outcome


def _helm(
    package: Package,
    release: Release,
    scratch: Path,
    chart: Path,
    values: Sequence[Mapping[str, Any] | str],
    validate: bool,  # noqa: FBT001
) -> Completed:
    """Runs ``helm template`` on ``chart``, which is the package or a copy of it.

    ``validate`` checks the values against the chart's schema, for which helm downloads what the schema refers to.
    """
    files = []
    for number, layer in enumerate(values):
        if isinstance(layer, str):
            files.append(real_path(package.folder / layer))
        else:
            generated = scratch / f"{number}.json"
            generated.write_text(json.dumps(layer, ensure_ascii=False), "utf-8", errors="replace")
            files.append(generated)

    name = _valid_release_name(release.name or package.chart_name)
    # Charts ask .Capabilities.APIVersions for either form: "apps/v1" or "apps/v1/Deployment".
    kinds = ",".join(f"{version},{version}/{kind}" for kind, version in SERVED.items())
    # helm reads the option as CSV.
    quoted = ['"' + str(file).replace('"', '""') + '"' for file in files]
    options = commands.options(
        namespace=release.namespace or "default",
        values=quoted,
        api_versions=kinds,
        skip_schema_validation="false" if validate else "true",
    )
    return _run(
        [commands.argv("helm template --skip-tests {} {} {}", options, name, real_path(chart))]
    )


def _valid_release_name(name: str) -> str:
    """Returns a name that helm accepts, such as ``my-chart`` for ``My_Chart``."""
    dashed = re.sub(r"[^a-z0-9]+", "-", name.lower())
    return dashed[:_MAX_RELEASE_NAME].strip("-") or "release"


def _render_kustomization(
    package: Package, folder: Path, release: Release, scratch: Path
) -> RenderResult:
    """Builds a kustomization with the overlay of its release. Raises `NoResultError` if kustomize does not work."""
    target = real_path(folder)
    is_plain_folder = package.file == folder
    if release.overlay or is_plain_folder:
        # Build a generated kustomization in the scratch folder, which refers to the package by relative paths.
        overlay = {"resources": ["."], **release.overlay}
        for key in overlay.keys() & {"resources", "components"}:
            overlay[key] = [
                os.path.relpath(target / name, real_path(scratch)) for name in overlay[key]
            ]

        (scratch / "kustomization.yaml").write_text(
            json.dumps(overlay, ensure_ascii=False), "utf-8", errors="replace"
        )
        target = scratch

    done = _kustomize(target)
    if not done.code:
        return RenderResult(Status.RENDERED, text=done.stdout)

    # Blame the package only if kustomize builds an empty one. A version before 5.0 would refuse valid fields of the
    # package; it refuses sortOptions here too.
    (scratch / "kustomization.yaml").write_text(
        "resources: []\nnamePrefix: a\nsortOptions: {order: fifo}\n"
    )
    if _kustomize(scratch).code:
        raise NoResultError("kustomize does not work, or is older than 5.0")

    return RenderResult(Status.REFUSED, "kustomize does not build it")


def _kustomize(folder: Path) -> Completed:
    """Builds a folder with kustomize, or else with the one in kubectl."""
    # As in Flux, a kustomization may read files outside of its folder.
    options = commands.options(load_restrictor="LoadRestrictionsNone")
    standalone = commands.argv("kustomize build {} {}", options, folder)
    in_kubectl = commands.argv("kubectl kustomize {} {}", options, folder)
    return _run([standalone, in_kubectl])


def _other_cause(package: Package, release: Release) -> str:
    """Returns why a kustomization that kustomize refuses may still be deployed; empty if nothing suggests that."""
    # The folder has no kustomization file, so the linter chose its resources.
    is_listed_by_linter = package.file == package.folder
    if is_listed_by_linter and (_may_ignore_files(package) or not release.builds_folders):
        return "kustomize does not build it, but its release may read other files"
    if release.path is not None and len(package.inputs) <= 1 and not package.refusal:
        return "has no resources, which its controller may accept"

    files = (*package.kustomizations, *package.manifests, *package.patches)
    if any(_is_template(file) for file in files):
        return "has a file that is a template"
    if any(_is_encrypted(file) for file in package.inputs):
        return "has a file that is encrypted"
    return ""


def _may_ignore_files(package: Package) -> bool:
    """Whether a release may leave out files of its folder: hidden ones, or those that a ``.sourceignore`` names."""
    folder = real_path(package.folder)
    if any(os.path.lexists(parent / ".sourceignore") for parent in (folder, *folder.parents)):
        return True

    for file in package.manifests:
        below_folder = real_path(file).parts[len(folder.parts) :]
        if any(part.startswith(".") for part in below_folder):
            return True
    return False


def _is_template(file: Path) -> bool:
    """Returns whether a file must pass through a template engine before it is YAML."""
    # A block of text, such as an alerting rule, may have expressions in a file that is no template.
    outside_blocks = _BLOCK_SCALAR.sub("", text_of(file) + "\n")
    return bool(_TEMPLATE.search(outside_blocks))


def _is_encrypted(file: Path) -> bool:
    try:
        with file.open("rb") as stream:
            return stream.read(len(_ENCRYPTED)) == _ENCRYPTED
    except OSError:
        return False


def _run(candidates: Sequence[Sequence[str]]) -> Completed:
    """Runs the first command whose program is installed. Raises `NoResultError`."""
    from pytest_k8sha.core.runtime import processes

    argv = next((argv for argv in candidates if shutil.which(argv[0])), None)
    if argv is None:
        raise NoResultError(f"{' or '.join(argv[0] for argv in candidates)} is not on PATH")

    # The user's settings for these programs must not change the result.
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("HELM_", "KUBE", "KUSTOMIZE_"))
    }
    # These Go programs end within seconds. Collecting garbage less often saves a seventh of their time.
    env.setdefault("GOGC", "400")
    try:
        done = processes.run(
            argv,
            timeout=TIMEOUT,
            env=env | _OFFLINE | {"HELM_NO_PLUGINS": "1", "KUBERC": "off"},
            check=False,
        )
    except ProgramFailed, ProgramUnavailable:
        raise NoResultError(
            f"{argv[0]} did not start, or did not end within {TIMEOUT:g} s"
        ) from None

    if done.code < 0:
        raise NoResultError(f"{argv[0]} was stopped by signal {-done.code}")
    if len(done.stdout) > OUTPUT_SIZE:
        raise NoResultError(f"its manifests are larger than {limits.size_text(OUTPUT_SIZE)}")
    return done

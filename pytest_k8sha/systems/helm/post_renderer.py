"""Makes the folder with which ``helm upgrade`` applies all fixes of one release, with Helm 3 and with Helm 4.

Helm pipes the rendered manifests through a post-renderer. Helm 3 takes the path of that program, and Helm 4 the name
of a plugin, so the folder has the program and is a plugin as well.
"""

from __future__ import annotations

import hashlib
import json
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands, yaml_io
from pytest_k8sha.core.combined_fix import REPLACE
from pytest_k8sha.core.text import one_line, printable
from pytest_k8sha.results.fixes import fix_text

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change

PROGRAM = "post-renderer"

SCRIPT = r"""#!/bin/sh
# A Helm post-renderer: applies kustomization.yaml to the manifests on the standard input. See README.txt.
# The arguments, if any, are the command of another post-renderer, which runs first.
set -eu
folder=$(dirname "$0")

# The manifests contain the Secrets of the release, so they go into a private folder that is removed at the end.
work=$(mktemp -d "${TMPDIR:-/tmp}/k8sha-post-renderer.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT PIPE TERM
cp "$folder"/*.yaml "$work"

if [ $# -gt 0 ]; then
  "$@" > "$work/input"
else
  cat > "$work/input"
fi

# Helm 4 also sends the hooks. They bypass Kustomize, which rejects a hook that has the name of another object.
cd "$work"
touch hooks rendered.yaml
awk '
  function flush() {
    file = is_hook ? "hooks" : "rendered.yaml"
    printf "---\n%s", document > file
    document = ""
    is_hook = 0
  }
  /^---[ \t]*$/ { flush(); next }
  /^[^ #]/ { in_metadata = /^metadata:/ }
  in_metadata && /[ {]["\047]?helm\.sh\/hook["\047]?: / { is_hook = 1 }
  { document = document $0 "\n" }
  END { flush() }
' input

kubectl kustomize .
cat hooks
"""

README = """\
Fixes for the Helm release {release}

{changes}

If the chart has values for these fields, set them in your values file. This lists the values:

    helm show values CHART --version=VERSION

Otherwise, upgrade the release with this folder as its post-renderer, which needs kubectl on the
PATH. Run the command in this folder. CHART is the chart, such as REPOSITORY/NAME or an absolute
path. Keep the VERSION that is installed, which this shows:

    {list}

With Helm 3:

    {upgrade} --post-renderer=./{program}

With Helm 4:

    HELM_PLUGINS="$PWD/..:$(helm env HELM_PLUGINS)" {upgrade} --post-renderer={plugin}

To see the result first, add --dry-run=server. Afterwards, run `k8sha check` again: Kustomize
ignores a patch whose object the chart does not render.

Keep this folder, and use it in every later upgrade. An upgrade without it reverts these fixes.

Helm runs only one post-renderer. If the release already has one, such as that of an earlier
`k8sha fix`, add --post-renderer-args=PATH with the absolute path of its program, which then runs
first.
"""


@dataclass(frozen=True)
class Release:
    """A release, and the options of Helm that select its cluster."""

    namespace: str
    name: str
    kubeconfig: str = ""
    context: str = ""

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def options(self) -> commands.Options:
        return commands.options(
            kubeconfig=self.kubeconfig, kube_context=self.context, namespace=self.namespace
        )


def files(release: Release, changes: Sequence[Change]) -> dict[str, str]:
    """Returns the contents of the folder by file name."""
    created = [change.body for change in changes if change.action == "create"]
    contents = {"kustomization.yaml": _kustomization(release, changes, has_new=bool(created))}
    if created:
        contents["new-objects.yaml"] = "---\n".join(yaml_io.dump(body) for body in created)

    plugin = _plugin_name(release, "".join(contents.values()))
    contents[PROGRAM] = SCRIPT
    contents["plugin.yaml"] = _plugin(plugin)
    contents["README.txt"] = _readme(release, changes, plugin)
    return contents


def _kustomization(release: Release, changes: Sequence[Change], *, has_new: bool) -> str:
    resources = ["rendered.yaml", "new-objects.yaml"] if has_new else ["rendered.yaml"]
    header = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": resources,
    }
    existing = [change for change in changes if change.action != "create"]
    patches = fix_text.kustomize_patches(existing, default_namespace=release.namespace)
    return f"# {PROGRAM} provides rendered.yaml.\n{yaml_io.dump(header)}{patches}"


def _plugin_name(release: Release, content: str) -> str:
    """Returns a name that differs between releases and between fixes, so that Helm never picks another folder."""
    digest = hashlib.sha256(f"{release}\n{content}".encode()).hexdigest()[:8]
    # The name of a plugin must not contain a dot.
    return f"k8sha-{release.name.replace('.', '-')}-{digest}"


def _plugin(name: str) -> str:
    # Helm splits `command` at spaces, so the path is an argument.
    command = {"command": "sh", "args": [f"${{HELM_PLUGIN_DIR}}/{PROGRAM}"]}
    plugin = {
        "apiVersion": "v1",
        "type": "postrenderer/v1",
        "name": name,
        "version": "1.0.0",
        "runtime": "subprocess",
        "runtimeConfig": {"platformCommand": [command]},
    }
    return yaml_io.dump(plugin)


def _readme(release: Release, changes: Sequence[Change], plugin: str) -> str:
    upgrade = commands.command(
        "helm upgrade {} CHART --version=VERSION {} --reuse-values", release.name, release.options
    )
    return README.format(
        release=release,
        changes="\n\n".join(_describe(change) for change in changes),
        list=commands.command("helm list {}", release.options),
        upgrade=upgrade,
        program=PROGRAM,
        plugin=plugin,
    )


def _describe(change: Change) -> str:
    """Names an object, and lists the fields that a change sets, each with its value."""
    name = "/".join(filter(None, [change.namespace, change.name]))
    heading = one_line(f"{change.kind} {name}")
    if change.action == "delete":
        return f"{heading} is deleted."

    if change.action == "create":
        heading += " (new)"
        identity = {"apiVersion", "kind", "metadata"}
        lines = _fields({key: value for key, value in change.body.items() if key not in identity})
    elif change.patch_type == "json":
        lines = _operations(change.body)
    else:
        lines = _fields(change.body)
    return heading + "\n" + textwrap.indent("\n".join(map(printable, lines)), "    ")


def _fields(value: Any, path: str = "") -> Iterator[str]:
    """Yields a line for each field of a patch, such as ``spec.template.spec.containers[web].image: "web:2"``."""
    if value is None:
        yield f"{path}: removed"
    elif isinstance(value, dict) and value:
        for key, item in value.items():
            yield from _fields(item, f"{path}.{key}" if path else key)
    elif _has_names(value):
        for item in value:
            fields = {key: field for key, field in item.items() if key != "name"}
            yield from _fields(fields, f"{path}[{item['name']}]")
    elif isinstance(value, list) and value:
        yield f"{path}:"
        items = yaml_io.dump([item for item in value if item != REPLACE])
        yield from textwrap.indent(items, "  ").splitlines()
    else:
        yield f"{path}: {json.dumps(value)}"


def _has_names(value: Any) -> bool:
    """Whether a value is a list of named items, such as containers."""
    if not isinstance(value, list) or not value:
        return False
    return all(isinstance(item, dict) and "name" in item for item in value)


def _operations(patch: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Like `_fields`, for a JSON patch."""
    # An index says little to the reader, so a removal also shows the value that the patch tests for.
    tested = {step["path"]: step["value"] for step in patch if step["op"] == "test"}
    for step in patch:
        path = step["path"].lstrip("/").replace("/", ".")
        if step["op"] == "remove" and step["path"] in tested:
            yield f"{path}: removed {json.dumps(tested[step['path']])}"
        elif step["op"] != "test":
            yield from _fields(step.get("value"), path)

"""Explains a chart that does not render: it may require an API of the cluster, or reject values on purpose.

The decisions rest on further renderings. The wording of an error is the chart's own, so errors are only compared.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.charts.rendering import Rendering, render
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core import temporary
from pytest_k8sha.lint.charts import chart_files
from pytest_k8sha.lint.charts.placeholders import without_requirements
from pytest_k8sha.lint.charts.schemas import SCHEMA

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.systems.helm.releases.configuration import Configuration
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

_API = re.compile(
    r"(?<![\w./-])([a-z0-9-]+(?:\.[a-z0-9-]+)+)/v\d+(?:(?:alpha|beta)\d+)?(?:/[A-Z]\w*)?(?![\w/])"
)
"""Matches ``GROUP/VERSION`` and ``GROUP/VERSION/KIND``, the two forms of ``.Capabilities.APIVersions``."""


def render_with_required_apis(
    runner: ReleaseRunner, configuration: Configuration, kinds: list[Kind]
) -> Rendering:
    """Like `render`, but adds the APIs of other projects without which the chart refuses to render."""
    plain = render(runner, configuration, kinds)
    named = _named_apis(configuration) if plain.error else []
    if not named:
        return plain

    # A chart can also refuse a cluster that has one of them.
    for apis in dict.fromkeys([tuple(named), *((api,) for api in named)]):
        rendering = render(runner, configuration, kinds, apis)
        if not rendering.error:
            break
    else:
        return plain

    # An API that is not required would switch on other templates, such as those for OpenShift.
    for api in apis:
        others = tuple(other for other in rendering.added_apis if other != api)
        without = render(runner, configuration, kinds, others) if others else plain
        if not without.error:
            rendering = without
    return rendering


def rejects_values(runner: ReleaseRunner, configuration: Configuration, kinds: list[Kind]) -> bool:
    """Whether ``fail``, ``required`` or the chart's schema stops the rendering, and not a mistake in a template."""
    error = render(runner, configuration, kinds).error
    files = _files(configuration) if error else {}
    if not files:
        return False

    without_schemas = {path: content for path, content in files.items() if path.name != str(SCHEMA)}
    with temporary.folder() as folder:
        chart_files.write(without_requirements(without_schemas), folder)
        lenient = replace(configuration, chart=replace(configuration.chart, path=folder))
        lenient_error = render(runner, lenient, kinds).error

    # Warnings come first, and can have the path of the chart.
    return lenient_error.rpartition("Error: ")[2] != error.rpartition("Error: ")[2]


def _named_apis(configuration: Configuration) -> list[str]:
    """Returns the APIs of other projects that occur in a chart, if it asks the cluster for any API."""
    files = _files(configuration)
    texts = [
        chart_files.text(files, path)
        for path in files
        if chart_files.is_template(files, path) or path.name == chart_files.VALUES.name
    ]
    text = "\n".join(texts)
    if ".APIVersions" not in text:
        return []
    return sorted({match[0] for match in _API.finditer(text) if match[1] not in BUILT_IN_GROUPS})


def _files(configuration: Configuration) -> chart_files.Files:
    try:
        return chart_files.read(configuration.chart.path)
    except chart_files.UnreadableChartError:
        return {}  # Helm's own error is reported

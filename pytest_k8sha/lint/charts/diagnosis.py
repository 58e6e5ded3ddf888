"""Decides whether a chart that helm does not render is broken, or needs something that only its user has.

The decision rests on what the chart declares, and on which changed copies of it render. The wording of helm's errors
differs between releases, so they are only compared with each other and searched for the names of templates.

For example, a template has ``{{ required "set a host" .Values.host }}``, and the chart fails with its default
values. A copy in which ``required`` returns a placeholder renders, so the chart only needs a value. If that copy
failed with the same error, the chart would be broken.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.text import listed
from pytest_k8sha.lint.charts import chart_files, placeholders, schemas
from pytest_k8sha.lint.charts.chart_files import Files, UnreadableChartError
from pytest_k8sha.lint.sources.render_result import RenderResult, Status
from pytest_k8sha.lint.sources.skipped import NEEDS_VALUE
from pytest_k8sha.lint.sources.unrendered import CHART, may_be_added_later

if TYPE_CHECKING:
    from pytest_k8sha.core.runtime.processes import Completed

Values = Sequence[Mapping[str, Any] | str]
"""Mappings, or files relative to the chart, with the lowest precedence first."""

MAX_EXAMPLES = 4
# The first is the convention of chart-testing.
_EXAMPLES = ("ci/*-values.yaml", "values[-._]*.yaml", "values/*.yaml")
# Matches "web/templates/service.yaml:12", and captures the path below the chart and the line.
_TEMPLATE_IN_ERROR = re.compile(r"[\w.-]+/((?:charts/[\w.-]+/)*templates/[\w./-]*\w)(?::(\d+))?")
# Matches a name or version that a build fills in, such as "version: ${VERSION}".
_GENERATED_CHART = re.compile(r"(?m)^(?:name|version): *[\"']?[^\s#]*(?:[$<%@]|\{\{|__)")
_MAY_NEED_VALUE = "helm does not render it, and it may need a value"
_ADD_EXAMPLE = (
    "if it needs values that you pass, put an example of them into ci/test-values.yaml in the chart"
)


@dataclass
class Chart:
    """A chart with the ``values`` of a release. ``helm`` renders a folder with values; its last argument turns on
    validation against the schema. ``is_deployed`` means that a release gives it all its values."""

    folder: Path
    values: Values
    helm: Callable[[Path, Values, bool], Completed]
    scratch: Path
    is_deployed: bool = False
    has_other_values: bool = False
    """Whether a parent chart or a variable may give it values that are not in ``values``."""

    def render(self) -> RenderResult:
        """Returns the rendered manifests, or why there are none.

        Raises `NoResultError` if helm does not work.
        """
        missing_files = [
            name
            for name in self.values
            if isinstance(name, str) and not _is_file(self.folder / name)
        ]
        if missing_files:
            return self._without_values_file(missing_files[0])

        try:
            return self._render(chart_files.read(self.folder))
        except UnreadableChartError:
            done = self.helm(self.folder, self.values, False)  # noqa: FBT003
            if done.code:
                return RenderResult(
                    Status.UNDECIDED, "helm does not render it, and its files cannot be copied"
                )
            return RenderResult(Status.RENDERED, text=done.stdout)

    def _without_values_file(self, name: str) -> RenderResult:
        """Judges a release whose values file is missing."""
        # From the root of the repository, a URL, or a pattern.
        is_elsewhere = re.search(r"^/|[:*]", name)
        if is_elsewhere or may_be_added_later(self.folder / name):
            return RenderResult(
                Status.NOT_CHECKED, "its release has values that are not in the files"
            )
        return RenderResult(Status.REFUSED, f"the values file {name} does not exist")

    def _render(self, files: Files) -> RenderResult:
        """Renders the chart. If helm fails, rules out one cause after another, from the syntax to missing values."""
        if not schemas.is_json(files):
            return RenderResult(Status.REFUSED, f"{schemas.SCHEMA} is not JSON")

        done = self.helm(self.folder, self.values, schemas.are_local(files))
        if not done.code:
            return RenderResult(Status.RENDERED, text=done.stdout)
        if _GENERATED_CHART.search(chart_files.text(files, PurePosixPath(CHART))):
            return RenderResult(Status.UNDECIDED, f"its {CHART} has a placeholder")

        missing = chart_files.add_dependencies(files, self.folder)
        if missing.local:
            return RenderResult(
                Status.REFUSED, f"a local dependency does not exist: {listed(missing.local)}"
            )

        # Syntax does not depend on values or on what the dependencies contain.
        files = chart_files.for_any_cluster(files)
        parsed = self._render_copy(chart_files.only_parsed(files))
        if parsed.code:
            return self._refused(f"helm cannot parse its {CHART}, its values or a template", parsed)
        if missing.remote:
            return RenderResult(Status.NOT_CHECKED, "a dependency is not in charts/")
        if self._violates_schema(files):
            return RenderResult(Status.REFUSED, f"its values do not match {schemas.SCHEMA}")

        done = self._render_copy(files)
        if not done.code:
            return RenderResult(Status.RENDERED, text=done.stdout)
        if self.is_deployed:
            return self._failure_of_release(files, done)

        return self._with_example_values(files) or replace(
            self._failure_with_defaults(files, done), hint=_ADD_EXAMPLE
        )

    def _violates_schema(self, files: Files) -> bool:
        """Whether the values do not match the chart's schema.

        Without a release, a value that is missing or empty is one that the user supplies.
        """
        if not schemas.are_local(files) or self.has_other_values:
            return False
        if self.is_deployed:
            return bool(self._render_copy(chart_files.only_parsed(files), validate=True).code)

        empty = placeholders.empty_values(chart_files.default_values(files))
        lenient = chart_files.only_parsed(schemas.with_optional_values(files))
        return bool(
            self._render_copy(lenient, placeholders.set_to(None, empty), validate=True).code
        )

    def _with_example_values(self, files: Files) -> RenderResult | None:
        """Renders the chart with one of its own example values files. Returns None if none of them works."""
        examples = [file for pattern in _EXAMPLES for file in sorted(self.folder.glob(pattern))]
        for example in examples[:MAX_EXAMPLES]:
            done = self._render_copy(files, str(example.relative_to(self.folder)))
            if not done.code:
                return RenderResult(Status.RENDERED, text=done.stdout)
        return None

    def _failure_of_release(self, files: Files, failure: Completed) -> RenderResult:
        """Judges a chart that fails with the values of its release.

        A release must give each required value, but its chart may ask the cluster for an API or an object.
        """
        templates = "".join(self._failing_templates(files, failure))
        if self.has_other_values or _reads_objects(templates):
            return RenderResult(Status.UNDECIDED, _MAY_NEED_VALUE)

        if ".Capabilities" in templates:
            lenient = self._render_copy(placeholders.without_requirements(files))
            if not _is_same_error(failure, lenient):
                return RenderResult(
                    Status.UNDECIDED,
                    "helm does not render it, and it may need an API of the cluster",
                )

        return self._refused("helm does not render it with the values of its release", failure)

    def _failure_with_defaults(self, files: Files, failure: Completed) -> RenderResult:
        """Judges a chart without a release that fails with its default values."""
        lenient = placeholders.without_requirements(files)
        with_placeholders = self._render_copy(lenient)
        if not with_placeholders.code:
            return RenderResult(Status.NEEDS_VALUE, NEEDS_VALUE)

        # A chart also asks for a value by declaring it empty, such as the tag in `image: web:{{ .Values.tag }}`.
        defaults = chart_files.default_values(files)
        templates = self._failing_templates(files, with_placeholders)
        empty = placeholders.printed_values(templates) & {*placeholders.empty_values(defaults)}
        if empty:
            filled = placeholders.set_to(placeholders.PLACEHOLDER, empty)
            if not self._render_copy(lenient, filled).code:
                return RenderResult(Status.NEEDS_VALUE, NEEDS_VALUE)

        lacks_values = (
            self.has_other_values
            or chart_files.VALUES not in files
            or self._schema_lacks_values(files)
        )
        if lacks_values or _reads_objects("".join(templates)):
            return RenderResult(Status.UNDECIDED, _MAY_NEED_VALUE)
        if _is_same_error(failure, with_placeholders):
            return self._refused("helm does not render it with its default values", failure)

        return self._failure_with_placeholders(files, with_placeholders)

    def _failure_with_placeholders(self, files: Files, failure: Completed) -> RenderResult:
        """Judges a chart that requires a value, and fails with a placeholder too.

        The placeholder may be of the wrong type. So the chart counts as broken only if it fails in the same way
        without one, at lines of its own that use no required value.
        """
        without_placeholders = self._render_copy(
            placeholders.without_requirements(files, placeholder=False)
        )
        if not without_placeholders.code:
            return RenderResult(Status.NEEDS_VALUE, NEEDS_VALUE)

        with_fail = self._render_copy(placeholders.without_requirements(files, keep_fail=True))
        is_constant = _is_same_error(failure, without_placeholders) and _is_same_error(
            failure, with_fail
        )
        is_in_subchart = any(path.parts[0] == "charts" for path, _ in _positions(failure))
        if not is_constant or is_in_subchart or self._fails_at_required_value(files, failure):
            return RenderResult(Status.UNDECIDED, _MAY_NEED_VALUE)

        return self._refused(
            "helm does not render it, even if its required values are given", failure
        )

    def _fails_at_required_value(self, files: Files, failure: Completed) -> bool:
        """Whether the lines that an error names use a top-level value of which some part is required."""
        paths = [path for path in files if chart_files.is_template(files, path)]
        templates = [chart_files.text(files, path) for path in paths]
        required = {value[0] for value in placeholders.required_values(templates)}

        failing_text = "\n".join(self._failing_lines(files, failure))
        used = {value[0] for value in placeholders.values_in(failing_text)}
        return not required.isdisjoint(used)

    def _schema_lacks_values(self, files: Files) -> bool:
        """Whether the schema requires a value that has no default."""
        return schemas.are_local(files) and bool(
            self._render_copy(chart_files.only_parsed(files), validate=True).code
        )

    def _render_copy(
        self, files: Files, *values: Mapping[str, Any] | str, validate: bool = False
    ) -> Completed:
        """Renders a copy of the chart with further values. All copies have one path, which an error may contain."""
        folder = self.scratch / "chart"
        shutil.rmtree(folder, ignore_errors=True)
        chart_files.write(files, folder)
        return self.helm(folder, [*self.values, *values], validate)

    def _refused(self, reason: str, failure: Completed) -> RenderResult:
        """Returns a refusal, at the first template of the chart that helm's error names."""
        for path, line in _positions(failure):
            file = self.folder / path.with_name(path.name.removeprefix("_unused_"))
            if _is_file(file):
                return RenderResult(Status.REFUSED, reason, position=(file, line or 1))
        return RenderResult(Status.REFUSED, reason)

    @staticmethod
    def _failing_templates(files: Files, failure: Completed) -> list[str]:
        """Returns the templates that an error names. The folder of a subchart need not have its name."""
        names = {path.name for path, _ in _positions(failure) if path not in files}
        paths = {path for path, _ in _positions(failure)} | {
            path for path in files if path.name in names
        }
        return [chart_files.text(files, path) for path in paths]

    @staticmethod
    def _failing_lines(files: Files, failure: Completed) -> list[str]:
        """Returns the lines that an error names, or the whole template if it names no line."""
        lines = []
        for path, line in _positions(failure):
            template = chart_files.text(files, path).split("\n")
            lines += template[line - 1 : line] if line else template
        return lines


def _positions(failure: Completed) -> list[tuple[PurePosixPath, int]]:
    """Returns the templates that an error names, each with a line or 0."""
    return [
        (PurePosixPath(path), int(line or 0))
        for path, line in _TEMPLATE_IN_ERROR.findall(failure.stderr)
    ]


def _is_same_error(first: Completed, second: Completed) -> bool:
    if not second.code:
        return False
    # The order of helm's warnings varies.
    return sorted(first.stderr.splitlines()) == sorted(second.stderr.splitlines())


def _reads_objects(template: str) -> bool:
    """Whether a template calls ``lookup``, which finds nothing without a cluster."""
    return bool(re.search(r"\blookup +[\"$.(]", template))


def _is_file(path: Path) -> bool:
    return os.path.isfile(path)  # noqa: PTH113 - never raises

"""The rule of ``k8sha lint`` for the dashboards that Grafana loads from ConfigMaps."""

import json
from collections.abc import Iterator

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Rule,
    Scope,
    labels_of,
    lint_rule,
)

LABEL = "grafana_dashboard"

NOT_LOADED = Rule(
    "LNT-076",
    "error",
    "A dashboard that Grafana does not load",
    "Only Grafana's log says why the dashboard is missing.",
    "correct the JSON",
)


@lint_rule(NOT_LOADED, kinds=[("", "ConfigMap")])
def _dashboards(config_map: Object, _: Scope) -> Iterator[Finding]:
    """Finds the JSON files of a dashboard ConfigMap that are invalid, or in the form for the HTTP API."""
    if LABEL not in labels_of(config_map):
        return

    for key, text in (config_map.get("data") or {}).items():
        if not key.endswith(".json"):
            continue

        at = FieldPath(config_map, ("data", key))
        try:
            dashboard = json.loads(text)
        except RecursionError:
            continue
        except json.JSONDecodeError as error:
            message = f"the dashboard {key} is not valid JSON: {error.msg}"
            remedy = 'correct the JSON; a quote within a string is written as \\"'
            yield NOT_LOADED.failed("invalid-json", at.at_line(error.lineno - 1), message, remedy)
            continue

        if isinstance(dashboard, dict) and "dashboard" in dashboard and not dashboard.get("title"):
            message = f'{key} is wrapped in "dashboard", as for the HTTP API, so Grafana finds no title in the file'
            remedy = 'make the object under "dashboard" the top level of the file'
            yield NOT_LOADED.failed("api-wrapper", at, message, remedy, "warning")


LINT_RULES = [LintRules.of(__name__)]

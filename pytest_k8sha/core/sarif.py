"""Builds SARIF 2.1.0 logs, for the linters and for the report of a run."""

from __future__ import annotations

from typing import Any

from pytest_k8sha import __version__

SCHEMA = "https://json.schemastore.org/sarif-2.1.0.json"
MAX_RESULTS = 25_000
"""GitHub rejects a SARIF run with more results. Of those that it accepts, it keeps the 5,000 most severe."""

Json = dict[str, Any]


def sarif_log(
    tool: str, rules: list[Json], invocation: Json, results: list[Json], **run_fields: str
) -> Json:
    """Returns a log with one run."""
    driver = {"name": tool, "semanticVersion": __version__, "rules": rules}
    run = {
        "tool": {"driver": driver},
        **run_fields,
        "invocations": [invocation],
        "results": results,
    }
    return {"$schema": SCHEMA, "version": "2.1.0", "runs": [run]}


def sarif_rule(
    rule_id: str, *, title: str, description: str, help_text: str, level: str, properties: Json
) -> Json:
    return {
        "id": rule_id,
        "shortDescription": {"text": title},
        "fullDescription": {"text": description},
        "help": {"text": help_text},
        "defaultConfiguration": {"level": level},
        "properties": properties,
    }


def sarif_notification(level: str, text: str) -> Json:
    """Returns an entry of ``toolExecutionNotifications``."""
    return {"level": level, "message": {"text": text}}

"""Validates what OSCAL's schemas do not: references, methods, digests, and that each finding agrees with its
verdict."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import unquote

from pytest_k8sha.core.model import Verdict

VERSION = "1.2.1"
NAMESPACE = "https://k8sha.dev/ns/oscal"
PLAN, RESULTS = "assessment-plan.json", "assessment-results.json"
STATES = {Verdict.PASSED: "satisfied", Verdict.FAILED: "not-satisfied"}


def problems(plan: dict[str, Any], results: dict[str, Any], digests: Mapping[str, str]) -> list[str]:
    """Returns the inconsistencies in the two documents. ``digests`` has the SHA-256 of each file that they may link
    to."""
    planned, assessed = _index(plan), _index(results)
    messages = []
    for name, index in ((PLAN, planned), (RESULTS, assessed)):
        allowed = {
            "oscal-version": {VERSION},
            "methods": {"EXAMINE", "INTERVIEW", "TEST", "UNKNOWN"},
            "role-id": _members(index, "roles", "id"),
            "party-uuids": _members(index, "parties", "uuid"),
            "observation-uuid": _members(index, "observations", "uuid"),
            "task-uuid": _members(planned, "tasks", "uuid"),
            "target-id": _members(planned, "parts", "id"),
            "control-id": _members(planned, "include-controls", "control-id"),
        }
        mistakes = [f"{key} {v} is unknown" for key in allowed for v in index.get(key, []) if v not in allowed[key]]
        mistakes += [f"uuid {value} is used twice" for value, count in Counter(index["uuid"]).items() if count > 1]
        resources = _members(index, "resources", "uuid")
        mistakes += [
            f"href {href} is unknown" for href in index["href"] if href[0] == "#" and href[1:] not in resources
        ]
        mistakes += [
            f"the digest of {link['href']} does not match the file"
            for link in index.get("rlinks", [])
            if link["hashes"] != [{"algorithm": "SHA-256", "value": digests.get(unquote(link["href"]))}]
        ]
        messages += [f"{name}: {mistake}" for mistake in mistakes]
    if _members(assessed, "import-ap", "href") != {PLAN}:
        messages.append(f"{RESULTS}: import-ap does not name {PLAN}")
    return [*messages, *_contradictions(assessed)]


def _contradictions(index: dict[str, list[Any]]) -> Iterator[str]:
    states: dict[str, set[str]] = {}
    for finding in index.get("findings", []):
        if not finding.get("related-observations"):
            yield f"{RESULTS}: finding {finding['uuid']} has no observation"
        for related in finding.get("related-observations", []):
            states.setdefault(related["observation-uuid"], set()).add(finding["target"]["status"]["state"])
    for observation in index.get("observations", []):
        verdicts = [prop["value"] for prop in observation["props"] if prop["name"] == "verdict"]
        if states.get(observation["uuid"], set()) != {STATES[verdict] for verdict in verdicts if verdict in STATES}:
            yield f"{RESULTS}: the findings contradict the verdict of observation {observation['uuid']}"


def _index(document: dict[str, Any]) -> dict[str, list[Any]]:
    """Returns all values of each key, at any depth. A list counts as its items."""
    index: dict[str, list[Any]] = {}
    pending = [document]
    while pending:
        for key, value in pending.pop().items():
            items = value if isinstance(value, list) else [value]
            index.setdefault(key, []).extend(items)
            pending += [item for item in items if isinstance(item, dict)]
    return index


def _members(index: dict[str, list[Any]], key: str, member: str) -> set[str]:
    return {item[member] for item in index.get(key, []) if member in item}

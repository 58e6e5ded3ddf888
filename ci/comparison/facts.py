"""Reads what has to stay the same from the outputs of commands. Messages and times are left out."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, urlsplit

if TYPE_CHECKING:
    from ci.comparison.model import Fact, Reader

IDENTIFYING = ("check", "cluster", "path", "line", "id", "name")
"""The keys of `--json` that say which entry of a list this is."""

COMPARED = (
    *("verdict", "code", "reason_code", "rule", "cause", "object", "field", "namespace", "team"),
    *("severity", "consequence", "suggestion", "broken", "fixable", "on_copy", "answer"),
    *("checks", "problems", "state", "new", "open", "fixed", "accepted", "before", "now"),
    *("whole", "verified", "head", "length", "suite", "impact", "reads", "files", "objects"),
)

CODE_OR_SENTENCE = {"rule", "cause"}
"""These have a code in some lists, and a sentence in others."""

MEASURED = {"diagnostics", "tables", "measures", "timelines", "facts", "teardowns", "runs"}
"""These parts of a report differ between two runs of one version."""

PER_RUN = (
    (re.compile(r"r\d{8}-\d{6}-[0-9a-f]{6}"), "RUN"),
    (re.compile(r"127\.0\.0\.1:\d+"), "127.0.0.1:PORT"),
    (re.compile(r"\babsent-[0-9a-f]{10}"), "absent-RANDOM"),  # a namespace that must not exist
)

PAGING = {"continue", "resourceVersion", "timeout", "timeoutSeconds"}
"""The parameters of a request whose values depend on the moment."""


def answer(required: str = "") -> Reader:
    """Returns the reader of a JSON answer in which the key ``required`` must not be empty."""

    def read(text: str) -> list[Fact]:
        document = json.loads(_without_names_of_run(text))
        if required and not document.get(required):
            raise ValueError(f"the answer has no {required}")
        return list(_facts_of(document, ""))

    return read


def report(text: str) -> list[Fact]:
    """Reads the report of a stored record."""
    document = json.loads(text)
    if document.get("crashed") or document.get("interrupted"):
        raise ValueError("the run did not end")

    verdicts = {result["verdict"] for result in document.get("results", [])}
    if not verdicts & {"passed", "failed"}:
        raise ValueError("no check passed or failed")
    return answer()(text)


def run_report(text: str) -> list[Fact]:
    """Reads the report of a new run, whose record has a hash of its own."""
    return [fact for fact in report(text) if not fact[0].startswith("records")]


def verdicts(text: str) -> list[Fact]:
    """Reads the verdicts and cause codes of a run whose objects have generated names."""
    report(text)

    found = []
    for result in json.loads(text)["results"]:
        test = result["check"] or result["nodeid"]
        found.append((test, result["verdict"]))
        for finding in result["findings"]:
            found.append((f"{test} > findings", f"{finding['verdict']} {finding.get('code', '')}"))
    return found


def _without_names_of_run(text: str) -> str:
    for pattern, replacement in PER_RUN:
        text = pattern.sub(replacement, text)
    return text


def _facts_of(value: Any, place: str) -> Iterator[Fact]:
    if isinstance(value, list):
        for entry in value:
            yield from _facts_of(entry, place)
    if not isinstance(value, dict):
        return

    identity = [str(value[key]) for key in IDENTIFYING if value.get(key)]
    if "subject" in value and not {"id", "name"} & value.keys():
        identity.append(value["subject"])
    if identity:
        place = f"{place} [{' '.join(identity)}]"

    compared = [key for key in COMPARED if _is_compared(key, value.get(key))]
    if identity or compared:
        said = [f"{key}={json.dumps(value[key], sort_keys=True)}" for key in compared]
        yield place or "answer", " ".join(said) or "listed"

    for key, part in value.items():
        if key not in compared and key not in MEASURED:
            yield from _facts_of(part, f"{place} > {key}" if place else key)


def _is_compared(key: str, value: Any) -> bool:
    """Whether a value is compared as a whole. The entries of a list of mappings are compared one by one."""
    if value in (None, "", []):
        return False
    if isinstance(value, list):
        return not isinstance(value[0], dict)
    return not (key in CODE_OR_SENTENCE and " " in str(value))


def lines(pattern: str) -> Reader:
    """Returns the reader of the parts of a text that match."""

    def read(text: str) -> list[Fact]:
        found = re.findall(pattern, text, re.MULTILINE)
        return [(" ".join(part.split()), "listed") for part in found]

    return read


def exit_code_only(_text: str) -> list[Fact]:
    """For a command without `--json`, whose files a later step reads."""
    return [("the command", "ended")]


def served_requests(log: str) -> list[Fact]:
    """Reads the log of the server of dumps, whose lines have the status, the method and the URL."""
    requests = set()
    for line in log.splitlines():
        _, method, url = line.split(" ", 2)
        requests.add(f"{method} {_without_paging(url)}")
    return _sent(requests)


def audited_requests(log: str) -> list[Fact]:
    """Reads the requests of k8sha from an audit log."""
    requests = set()
    for event in _own_events(log):
        requests.add(f"{event['verb']} {_without_paging(event['requestURI'])}")
    return _sent(requests)


def audited_writes(log: str) -> list[Fact]:
    """Reads which resources a test changed. Its names are generated, and its reads depend on how long it waited."""
    requests = set()
    for event in _own_events(log):
        if event["verb"] not in {"get", "list", "watch"}:
            target = event.get("objectRef", {})
            parts = [target.get(key) for key in ("apiGroup", "resource", "subresource")]
            requests.add(f"{event['verb']} {'/'.join(filter(None, parts))}")
    return _sent(requests)


def _own_events(log: str) -> Iterator[dict[str, Any]]:
    # The controllers keep writing, so the first and the last line can be incomplete.
    for line in log.splitlines():
        if '"userAgent":"pytest-k8sha/' in line:
            yield json.loads(line)


def _without_paging(url: str) -> str:
    parts = urlsplit(_without_names_of_run(url))
    query = sorted(f"{key}={value}" for key, value in parse_qsl(parts.query) if key not in PAGING)
    return f"{parts.path}?{'&'.join(query)}".removesuffix("?")


def _sent(requests: set[str]) -> list[Fact]:
    return [(f"request {request}", "sent") for request in sorted(requests)]

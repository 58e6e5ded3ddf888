"""Reads the Go templates in the labels and annotations of an alert, as far as the rules need."""

from __future__ import annotations

import re

FUNCTIONS = frozenset(
    """and call html index slice js len not or print printf println urlquery eq ge gt le lt ne
    if else end range with define template block break continue nil true false
    query first label value strvalue args reReplaceAll safeHtml match title toUpper toLower graphLink tableLink
    sortByLabel stripPort stripDomain humanize humanize1024 humanizeDuration humanizePercentage humanizeTimestamp
    toTime toDuration now pathPrefix externalURL parseDuration urlQueryEscape tmpl""".split()  # noqa: SIM905
)
"""The keywords and functions of Go's templates, and the functions that Prometheus adds."""

_VARIABLES = frozenset({"labels", "externalLabels", "externalURL", "value"})
_STRING = r""""(?:[^"\\\n]|\\.)*+"|`[^`]*+`|'(?:[^'\\\n]|\\.)++'"""
_ACTION = re.compile(
    rf"\{{\{{(?:-\s)?(?:/\*.*?\*/|((?:{_STRING}|.)*?))(?:\s-)?(\}}\}}|\Z)", re.DOTALL
)
_LABEL = re.compile(r"(?:\$labels|(?<![\w)])\.Labels)\.(\w+)")


def _actions(text: str) -> list[tuple[str, bool]]:
    """Returns the code of each ``{{ … }}`` with its strings emptied, and whether it is closed. Skips comments."""
    matches = (match for match in _ACTION.finditer(text) if match[1] is not None)
    return [(re.sub(_STRING, '""', match[1]).strip(), bool(match[2])) for match in matches]


def syntax_problem(text: str) -> str:
    """Returns why Prometheus cannot parse a template; empty if no reason was found."""
    variables = set(_VARIABLES)
    depth = 0
    for code, is_closed in _actions(text):
        if not is_closed:
            return "{{ is not closed"
        if not code:
            return "{{ }} is empty"

        character = re.search(r"[\\{}\[\]*/<>%]|(?<=[A-Za-z_]{2})-", code)
        if character:
            return f"{character[0]} is not allowed between {{{{ and }}}}"

        variables.update(re.findall(r"\$(\w+)", code.partition(":=")[0]) if ":=" in code else ())
        unknown = [name for name in re.findall(r"\$(\w+)", code) if name not in variables]
        if unknown:
            return f"the variable ${unknown[0]} is not defined; Prometheus defines $labels, $value and $externalLabels"

        unknown = [
            name for name in re.findall(r"(?<![\w.$])[A-Za-z_]\w*", code) if name not in FUNCTIONS
        ]
        if unknown:
            return f"Prometheus has no template function {unknown[0]}"

        depth += bool(re.match(r"(if|range|with|define|block)\b", code)) - (code == "end")
        if depth < 0:
            return "{{ end }} closes nothing"

    return "{{ end }} is missing" if depth else ""


def printed(text: str) -> list[str]:
    """Returns the actions outside any block, which are always executed."""
    actions = []
    depth = 0
    for code, _ in _actions(text):
        depth += bool(re.match(r"(if|range|with|define|block)\b", code)) - (code == "end")
        if not depth and ":=" not in code:
            actions.append(code)
    return actions


def printed_labels(text: str) -> list[str]:
    return list(dict.fromkeys(label for code in printed(text) for label in _LABEL.findall(code)))


def prints_value(text: str) -> bool:
    return any(re.search(r"\$value\b|(?<![\w)])\.Value\b", code) for code in printed(text))

"""Recognizes the rule files and the configuration of Prometheus by their text, which need not be valid YAML."""

from __future__ import annotations

import re

_RULES = re.compile(r"(?:^[ -]*|[{,] *)\"?(?:alert|record)\"?:", re.MULTILINE)
_OTHER_RULERS = re.compile(
    r'(?m)(?:^[ -]*|")(?:concurrency|type"?: *"?(?:graphite|vlogs|prometheus)|eval_\w+)\b'
)
"""Fields of vmalert, whose query language is not PromQL."""
_OTHER_SCRAPERS = re.compile(
    r"^(?:clients?|positions|server):|pipeline_stages|__path__|^ +journal:", re.MULTILINE
)
"""Fields of Promtail, which also has ``scrape_configs``."""


def is_rule_file(text: str) -> bool:
    return _has_key(text, "groups") and bool(_RULES.search(text)) and not _OTHER_RULERS.search(text)


def is_configuration(text: str) -> bool:
    return _has_key(text, "scrape_configs") and not _OTHER_SCRAPERS.search(text)


def _has_key(text: str, key: str) -> bool:
    """A text in JSON or flow style counts unless it is a manifest."""
    is_flow = text.lstrip().startswith("{") and "apiVersion" not in text
    return key in text and bool(
        re.search((r"[{,]\s*" if is_flow else "^") + f'"?{key}"?:', text, re.MULTILINE)
    )

"""Label selectors, as the API server evaluates them.

Sources: `LabelSelectorAsSelector` in k8s.io/apimachinery/pkg/apis/meta/v1, and
`Requirement.Matches` in k8s.io/apimachinery/pkg/labels.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def selects(selector: Mapping[str, Any] | None, labels: Mapping[str, str]) -> bool:
    """Whether a LabelSelector (``matchLabels``, ``matchExpressions``) matches.

    None matches nothing and an empty one everything (``metav1.LabelSelectorAsSelector``). An unknown operator, which
    the API server would have refused, matches nothing.
    """
    if selector is None:
        return False

    match_labels = selector.get("matchLabels") or {}
    if any(labels.get(key) != value for key, value in match_labels.items()):
        return False

    return all(_holds(rule, labels) for rule in selector.get("matchExpressions") or [])


def _holds(rule: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    key = rule.get("key", "")
    values = rule.get("values") or []
    match rule.get("operator"):
        case "In":
            return key in labels and labels[key] in values
        case "NotIn":
            return key not in labels or labels[key] not in values
        case "Exists":
            return key in labels
        case "DoesNotExist":
            return key not in labels
    return False


def is_label_selector(selector: Mapping[str, Any]) -> bool:
    """Whether a selector has the fields of a LabelSelector. That of a Service is a plain mapping of labels."""
    return "matchLabels" in selector or "matchExpressions" in selector


def is_empty(selector: Mapping[str, Any]) -> bool:
    """Whether a LabelSelector has no requirement, and so matches everything."""
    return not (selector.get("matchLabels") or selector.get("matchExpressions"))


def label_keys(selector: Mapping[str, Any] | None) -> set[str]:
    """The keys of the labels that a LabelSelector reads, with any operator."""
    selector = selector or {}
    keys = {rule.get("key", "") for rule in selector.get("matchExpressions") or ()}
    return keys.union(selector.get("matchLabels") or ())


def required_labels(selector: Mapping[str, Any] | None) -> dict[str, str]:
    """The labels for which a LabelSelector allows only one value, in ``matchLabels`` or with the operator ``In``."""
    rules = [
        rule
        for rule in (selector or {}).get("matchExpressions") or []
        if rule.get("operator") == "In"
    ]
    single = {
        rule["key"]: rule["values"][0] for rule in rules if len(rule.get("values") or ()) == 1
    }
    return {**((selector or {}).get("matchLabels") or {}), **single}


def covers(selector: Mapping[str, str] | None, labels: Mapping[str, str]) -> bool:
    """Whether a Service's selector matches. An empty one selects nothing, since its endpoints are managed manually."""
    return bool(selector) and all(
        labels.get(key) == value for key, value in (selector or {}).items()
    )


def text(selector: Mapping[str, Any] | None) -> str:
    """A selector for messages. ``kubectl get -l`` does not accept its words ``exists`` and ``absent``."""
    if selector is None:
        return "no selector"
    if not is_label_selector(selector):
        return ",".join(f"{k}={v}" for k, v in sorted(selector.items())) or "everything"

    parts = [f"{k}={v}" for k, v in sorted((selector.get("matchLabels") or {}).items())]
    for rule in selector.get("matchExpressions") or []:
        values = ",".join(rule.get("values") or [])
        operators = {
            "In": f"in ({values})",
            "NotIn": f"notin ({values})",
            "Exists": "exists",
            "DoesNotExist": "absent",
        }
        parts.append(
            f"{rule.get('key')} {operators.get(rule.get('operator', ''), rule.get('operator'))}"
        )

    return ",".join(parts) or "everything"

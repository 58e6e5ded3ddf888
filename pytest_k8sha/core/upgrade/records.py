"""Upgrades the lines that runs of earlier releases wrote to a record.

Each function takes the data of a line, in which any value can be missing or have another type.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.core.upgrade import node_ids

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

type Data = dict[str, Any]

_NAMESPACE_OPTION = re.compile(r"--k8sha-namespace[= ](\S+)")
_UNKNOWN_REQUIREMENT = "it is unknown whether this cluster has it"
_WORKLOAD_CHECK = "AVL-WRK-001"
_SEARCH_CODES = (
    *("partial-work", "lost-response", "duplicate-work", "no-recovery"),
    *("no-timeout", "required", "retries", "timeout-order"),
)
"""The codes of the fault searches whose findings had no ``replay``."""


def run_start(data: Data) -> Data:
    """Adds what only the command line says: the namespaces, and today's names of the tests that it selects."""
    argv = [str(argument) for argument in _list(data.get("argv"))]
    namespaces = _list(data.get("namespaces")) or _NAMESPACE_OPTION.findall(" ".join(argv))

    tests = []
    for argument in argv:
        if "::" in argument and not argument.startswith("-"):
            tests += node_ids.test_names(argument)
    return data | {"namespaces": namespaces, "selected_tests": tests}


def result(data: Data) -> Data:
    """Adds today's node id of a result, and the fields that only its messages had."""
    upgraded = dict(data)
    check = str(data.get("check") or "")
    # Reports show the node id that was recorded, so it is not replaced.
    upgraded["current_nodeid"] = node_ids.current_node_id(check, str(data.get("nodeid") or ""))

    has_no_code = data.get("verdict") == Verdict.NOT_EVALUATED and not data.get("reason_code")
    if has_no_code and _UNKNOWN_REQUIREMENT in str(data.get("reason")):
        upgraded["reason_code"] = str(ReasonCode.REQUIREMENT_UNKNOWN)

    if check == _WORKLOAD_CHECK:
        upgraded["findings"] = [_with_scaled_to_zero(finding) for finding in _findings(data)]
    elif not check and data.get("verdict") == Verdict.FAILED:
        upgraded["findings"] = [_with_replay(finding) for finding in _findings(data)]
    return upgraded


def _with_scaled_to_zero(finding: Data) -> Data:
    """Adds the code of a workload that was skipped because it has no replicas."""
    # A code would change the id of a failed finding.
    if finding.get("code") or finding.get("verdict") == Verdict.FAILED:
        return finding
    if "scaled to 0" not in str(finding.get("seen")):
        return finding
    return finding | {"code": "scaled-to-zero"}


def _with_replay(finding: Data) -> Data:
    """Takes the caller and the replay command of a fault search from the subject and the remedy."""
    if finding.get("replay") or finding.get("code") not in _SEARCH_CODES:
        return finding

    caller, arrow, _ = str(finding.get("subject")).partition(" -> ")
    remedy, _, command = str(finding.get("remedy")).partition("; replay: `")
    if not arrow or not command:
        return finding

    ref = finding.get("object") or ObjectRef.for_name(caller).as_dict()
    return finding | {"object": ref, "remedy": remedy, "replay": command.removesuffix("`")}


def has_reason_from_findings(reason: str, findings: Iterable[Finding]) -> bool:
    """Whether the reason of a result without a reason code comes from its findings, and not from an error.

    `result` does not turn this into `ReasonCode.FINDINGS`, with which a skipped check would count as not applicable.
    """
    if reason.startswith("every subject was skipped"):
        return True

    inconclusive = [finding for finding in findings if finding.verdict is Verdict.INCONCLUSIVE]
    return bool(inconclusive) and reason.startswith(f"{inconclusive[0].subject}: ")


def unread(forbidden: Iterable[str], ref: ObjectRef | None, prefix: str) -> list[str]:
    """Returns what a check could not read, for a finding about ``ref`` whose record does not say.

    It is assumed to have had no errors, and to have lacked the resources that are ``forbidden`` now, except for the
    finding's own kind. Their names can begin with ``prefix``.
    """
    own = plural_of(ref.kind).lower() if ref else None
    return [name for name in forbidden if name.removeprefix(prefix).partition(".")[0] != own]


def _findings(data: Data) -> list[Data]:
    return [finding for finding in _list(data.get("findings")) if isinstance(finding, dict)]


def _list(value: object) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else []

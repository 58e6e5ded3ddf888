"""Decides which bundled checks may run on the copy of a cluster.

A check declares with ``on_copy`` that its result on a copy is also true of the source. Every other
check is not evaluated there.
"""

from __future__ import annotations

from pytest_k8sha.core.catalogue.check_index import bundled_checks, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode


def _checks(*kinds: str) -> tuple[str, ...]:
    return tuple(spec.id for spec in bundled_checks().values() if spec.on_copy in kinds)


AUTHORIZATION = _checks("authorization")
POD_SECURITY = _checks("pod-security")
ADMISSION = _checks("admission", "pod-security")
ACCEPTANCE = _checks("acceptance")
CONFIGURATION = _checks("configuration")
REHEARSALS = _checks("rehearsal")
ALLOWED = (*AUTHORIZATION, *ADMISSION, *ACCEPTANCE, *CONFIGURATION, *REHEARSALS)

ON_SOURCE = "run it on the source: --cluster NAME=context:CONTEXT"
# Each reason, with the topics and tags of the checks that it applies to. The first match is used.
_REASONS = {
    "a copy has its own control plane, with other settings than the source": (
        *("AVL-API", "AVL-AUD", "AVL-ENC", "AVL-ETC", "AVL-LDR", "AVL-VIP", "RST-ETC", "TEN-FLW"),
        *("FLT-API", "FLT-CRD", "FLT-IDN", "FLT-RBA", "FLT-VER"),
        Tag.READS_CONTROL_PLANE,
    ),
    "it reads values that are not copied": (
        *("AVL-CFG", "AVL-HAP", "AVL-KPL", "RST-MAN"),
        Tag.READS_UNCOPIED_VALUES,
    ),
    "it connects to addresses that the copied objects name": ("FLT-DNS", "FLT-NET", Tag.CONNECTS),
    "a copy has simulated nodes; AVL-WIF-001 to AVL-WIF-003 rehearse their loss": (
        "AVL-NOD",
        "AVL-ZON",
    ),
    "it creates tenants from a template, which says nothing about the source": ("TEN-LIF",),
    "a copy calls no webhooks": ("AVL-WBH", "TEN-POL"),
    "it is about the live state of clusters or backups": ("FLT", "RST"),
}
_DEFAULT_REASON = (
    "a copy runs no containers or operators, and lacks most values of custom resources"
)


def require(check: str, cluster: str) -> None:
    """Raises `NotEvaluated` unless the check is allowed on a twin."""
    if check not in ALLOWED:
        reasons = (
            reason for reason, groups in _REASONS.items() if check.startswith(prefixes_of(*groups))
        )
        raise MissingPrerequisite(
            ReasonCode.NEEDS_REAL_CLUSTER,
            f"cluster {cluster} is a twin (a copy of a cluster): {next(reasons, _DEFAULT_REASON)}",
            remedy=ON_SOURCE,
        )

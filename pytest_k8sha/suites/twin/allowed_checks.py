"""The bundled checks whose result on a twin is true of its source. All others are not evaluated there.

Entries are check ids or their prefixes. Before you add one, see docs/twin-checks.md.
"""

from __future__ import annotations

from pytest_k8sha.core.errors import NotEvaluated


def _ids(topic: str, *numbers: int) -> tuple[str, ...]:
    return tuple(f"{topic}-{number:03}" for number in numbers)


AUTHORIZATION = (
    *_ids("TEN-ACC", 1, 2, 4, 5, 6, 7, 8, 9, 10, 11),
    *_ids("TEN-ESC", 3, 4, 5, 6, 7),
    *_ids("TEN-VIS", 1, 3),
    "TEN-QUO-006",
)
"""RBAC must deny the request, whatever a webhook would do."""
POD_SECURITY = _ids("TEN-POD", 1, 2, 3, 4, 5)
ADMISSION = (
    *POD_SECURITY,
    *_ids("TEN-ESC", 1, 2),
    *_ids("TEN-HIJ", 1, 2, 3, 4, 5, 6),
    *_ids("TEN-LIM", 1, 2, 3),
    *_ids("TEN-NSP", 1, 2),
    *_ids("TEN-POL", 1, 2, 3, 4, 6),
    *_ids("TEN-QUO", 1, 2, 4),
    *_ids("TEN-STO", 1, 2, 3),
    "TEN-SEC-002",
)
"""They fail if a request is admitted."""
ACCEPTANCE = ("AVL-PDB-003",)
"""They pass if a request is admitted."""
CONFIGURATION = (
    *_ids("AVL-HPA", 1, 3),
    *_ids("AVL-PDB", 1, 2),
    *_ids("AVL-PLC", 1, 2),
    *_ids("AVL-PRB", 1, 2),
    *_ids("AVL-SEL", 1, 2, 3),
    *_ids("AVL-SPR", 1, 2),
    *_ids("AVL-STA", 1, 2, 3, 4, 5, 6, 7),
    *_ids("AVL-STS", 1, 3),
    *_ids("AVL-WRK", 1, 2, 3, 4, 5, 6, 7),
    *_ids("TEN-QUO", 3, 5),
    "AVL-IMG-001",
    "AVL-WBH-001",
    "TEN-FLW-002",
    "TEN-LIF-002",
    "TEN-NET-015",
    "TEN-POD-006",
    "TEN-POL-007",
)
REHEARSALS = ("AVL-WIF-", "AVL-CHG-")
"""They run on a copy of any cluster."""
ALLOWED = (*AUTHORIZATION, *ADMISSION, *ACCEPTANCE, *CONFIGURATION, *REHEARSALS, "AVL-UPG-")

ON_SOURCE = "run it on the source: --cluster NAME=context:CONTEXT"
_REASONS = {
    "a copy has its own control plane, with other settings than the source": (
        "AVL-API AVL-AUD AVL-CRT-001 AVL-ENC AVL-ETC AVL-LDR AVL-SLO-001 AVL-VIP RST-ETC TEN-ACC-003 TEN-FLW "
        "TEN-POD-007 FLT-API FLT-CRD FLT-IDN FLT-RBA FLT-VER"
    ),
    "it reads values that are not copied": (
        "AVL-CFG AVL-CRT-002 AVL-HAP AVL-ING-002 AVL-KPL AVL-STA-008 RST-MAN TEN-VIS-002"
    ),
    "it connects to addresses that the copied objects name": "AVL-STA-009 FLT-DNS FLT-NET",
    "a copy has simulated nodes; AVL-WIF-001 to AVL-WIF-003 rehearse their loss": "AVL-NOD AVL-ZON",
    "it creates tenants from a template, which says nothing about the source": "TEN-LIF",
    "a copy calls no webhooks": "AVL-WBH TEN-POL",
    "it is about the live state of clusters or backups": "FLT RST",
}
_DEFAULT_REASON = "a copy runs no containers or operators, and lacks most values of custom resources"


def require(check: str, cluster: str) -> None:
    """Raises `NotEvaluated` unless the check is allowed on a twin."""
    if not check.startswith(ALLOWED):
        reasons = (reason for reason, prefixes in _REASONS.items() if check.startswith(tuple(prefixes.split())))
        raise NotEvaluated(f"cluster {cluster} is a twin: {next(reasons, _DEFAULT_REASON)}", remedy=ON_SOURCE)

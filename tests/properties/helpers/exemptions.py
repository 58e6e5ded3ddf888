"""What the properties leave out, each with its reason."""

from fnmatch import fnmatchcase

UNCOVERED_CHECKS = {}
"""Read-only checks that no case runs."""

UNUSED_MUTANTS = {}
"""Mutants that fail their checks only with something that the shared cluster lacks."""

# In these three, a key has the ids of checks and a variation. Both are patterns.
LESS_DATA = {}

SAME_MEANING = {}

EXPIRY = {
    ("*", "Node.lastHeartbeatTime"): (
        "the node controller sets Ready to Unknown when heartbeats stop; AVL-LDR-001 checks that it runs"
    ),
}

BY_PROPERTY = {
    "less_data_never_helps": LESS_DATA,
    "same_meaning_same_verdict": SAME_MEANING,
    "evidence_expires": EXPIRY,
}


def is_exempt(name, check, variation):
    for checks, exempt_variation in BY_PROPERTY[name]:
        names_check = any(fnmatchcase(check, pattern) for pattern in checks.split())
        if names_check and fnmatchcase(variation, exempt_variation):
            return True
    return False

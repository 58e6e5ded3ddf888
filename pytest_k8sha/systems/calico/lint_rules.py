"""The rules of ``k8sha lint`` for Calico."""

from __future__ import annotations

from pytest_k8sha.extension import LintRules
from pytest_k8sha.lint.declarations import by_kind, combined
from pytest_k8sha.systems.calico import bgp_rules, manifest_rules, policy_rules, pool_rules
from pytest_k8sha.systems.calico.network_addons import GROUPS

_SETTINGS = ("IPPool", "FelixConfiguration", "BGPConfiguration", "BGPPeer")
SETTINGS = {kind: combined(by_kind(pool_rules, bgp_rules))[GROUPS[0], kind] for kind in _SETTINGS}
"""The rules for the kinds that both of Calico's API groups have, apart from policies."""

LINT_RULES = [LintRules.of(manifest_rules, pool_rules, bgp_rules, policy_rules)]

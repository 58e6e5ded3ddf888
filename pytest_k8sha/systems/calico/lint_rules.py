"""The rules of ``k8sha lint`` for Calico."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.network_addons import RELEASE_KINDS, release_rule
from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.systems.calico import bgp_rules, manifest_rules, policy_rules, pool_rules
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.objects import OPERATOR_GROUP

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.extension import Object
    from pytest_k8sha.rules.lint.containers.pods import Scope

SETTINGS: dict[str, Callable[[Object, Scope], Iterable[Finding]]] = {
    "IPPool": pool_rules.pool_mistakes,
    "FelixConfiguration": pool_rules.felix_mistakes,
    "BGPConfiguration": bgp_rules.configuration_mistakes,
    "BGPPeer": bgp_rules.peer_mistakes,
}
"""The rules for the kinds that both of Calico's API groups have, apart from policies."""

LINT_RULES = [
    LintRules(
        objects={
            ("", "ConfigMap"): manifest_rules.config_map_mistakes,
            ("apps", "Deployment"): manifest_rules.typha_mistakes,
            (OPERATOR_GROUP, "Installation"): pool_rules.installation_mistakes,
            **{(group, kind): rule for group in GROUPS for kind, rule in SETTINGS.items()},
            **{(group, kind): policy_rules.policy_mistakes for group in GROUPS for kind in policy_rules.KINDS},
            **dict.fromkeys(RELEASE_KINDS, release_rule("tigera-operator", pool_rules.value_mistakes)),
        }
    )
]

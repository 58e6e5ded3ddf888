"""Reports the users whose cloud roles a check cannot see.

On EKS, AKS and GKE, a user whom RBAC denies everything can still be an administrator. A check that passes because a
persona lacks a permission calls `report_unseen`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.authorizers import Authorizers
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.tenant import Persona

CODE = "cloud-roles-unknown"


def report_unseen(judge: Judge, *personas: Persona) -> None:
    """Adds an inconclusive finding for each persona that a webhook authorizer may allow more than the check saw.

    A check gets one such finding for each persona, so that one exception accepts it.
    """
    for persona in personas:
        if not Authorizers.of(persona.cluster).may_grant_unseen(persona):
            continue

        subject = f"{persona}: cloud roles"
        if any(finding.subject == subject for finding in reversed(judge.findings)):
            continue

        reason = (
            "the cluster's webhook authorizer shows them only for a real login; remedy: in the tenant mapping, write "
            f"`{persona.role}: {{kubeconfig: FILE}}`, with the login of this user or of one with the same roles"
        )
        # Without the namespace or object of the caller's request, which differ from run to run.
        unscoped = Judge(findings=judge.findings)
        about_persona(unscoped, persona).inconclusive(subject, reason, code=CODE)

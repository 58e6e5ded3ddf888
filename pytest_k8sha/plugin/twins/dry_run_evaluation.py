"""Decides what the dry runs of a check on the copy of the rehearsals say about a cluster that is only read."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.rbac.authorizers import Authorizers
from pytest_k8sha.models.rbac.grants import grant_of
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, FOR_USERS
from pytest_k8sha.plugin.twins.evaluation import THE_COPY, Evaluation

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant


class DryRunEvaluation(Evaluation):
    """Like `Evaluation`, and also uses what the run knows of the source.

    The user did not ask for a test of the copy, so what only the source can answer is skipped, and is not inconclusive.
    """

    _remedy = "send the dry runs to the cluster with `k8sha run --impact rehearse`"

    def __init__(
        self,
        copy: Cluster,
        check: str,
        judge: Judge,
        source_tenants: Sequence[Tenant],
    ) -> None:
        self._source_cluster = source_tenants[0].cluster
        super().__init__(copy, check, judge, source=self._source_cluster)
        self._source_tenants = source_tenants
        self.doubts: list[str] = []
        """After `revise`, the reasons why the check may not pass."""
        self.has_unanswered_requests = False

    def revise(self) -> None:
        findings = self._judge.findings
        findings[:] = [self._rated(finding) for finding in findings]
        super().revise()

        for index, finding in enumerate(findings):
            # A finding with a binding is about a request that RBAC allows, and that only a webhook may deny.
            if finding.is_inconclusive and not grant_of(finding):
                findings[index] = self._skipped(finding, finding.seen)
                self.has_unanswered_requests = True

    def _rated(self, finding: Finding) -> Finding:
        """Makes a suggestion of a failure that is common practice."""
        grant = grant_of(finding) if finding.is_failed else ()
        if not grant:
            return finding

        binding, subject = grant

        # Programs such as Patroni elect their leader through the Endpoints of their namespace.
        if self._check in prefixes_of(Tag.ENDPOINTS) and subject.kind == "ServiceAccount":
            return replace(finding, suggestion=True)
        if self._check in prefixes_of(Tag.ENDPOINTS) and self._binds_default_role(binding):
            return replace(finding, suggestion=True)
        return finding

    def _binds_default_role(self, binding: ObjectRef) -> bool:
        """Whether it binds `admin` or `edit`, which may write Endpoints in every cluster that began before 1.22."""
        for obj in self._cluster.snapshot.list(API_VERSION, binding.kind, binding.namespace):
            if name_of(obj) == binding.name:
                role = obj["roleRef"]
                return role["kind"] == "ClusterRole" and role["name"] in FOR_USERS
        return False

    def _skipped(self, finding: Finding, reason: str) -> Finding:
        self.doubts.append(reason)
        return Finding.skipped(
            finding.subject,
            reason,
            name=finding.name,
            about=finding.object,
            related=finding.related,
        )

    def _add_doubt(self, doubt: str) -> None:
        self.doubts.append(doubt)
        self._judge.skipped(THE_COPY, doubt)

    def _doubts_about_pass(self) -> Iterator[str]:
        yield from super()._doubts_about_pass()

        if not Authorizers.of(self._source_cluster).only_rbac:
            yield "the copy has only RBAC, and the cluster does not confirm that it has no other authorizer"

        personas = [each for tenant in self._source_tenants for each in tenant.personas.values()]
        if any(persona.has_kubeconfig for persona in personas):
            yield "the copy cannot use the kubeconfig of a tenant, which may name a proxy that allows more"

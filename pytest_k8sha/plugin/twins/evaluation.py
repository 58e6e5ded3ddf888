"""Runs a bundled check on a copy of a cluster, and keeps only the findings that hold for the source."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.gaps import listed
from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.provider import about
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS, RBAC
from pytest_k8sha.clusters.providers.twin.snapshot import remedy_for
from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.plugin.twins.allowed_checks import (
    ACCEPTANCE,
    ADMISSION,
    AUTHORIZATION,
    ON_SOURCE,
    POD_SECURITY,
)
from pytest_k8sha.plugin.twins.request_log import RequestLog, Write
from pytest_k8sha.plugin.twins.source_admission import SourceAdmission

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge

THE_COPY = ObjectRef.for_name("the copy")
_POLICIES = [
    "validatingadmissionpolicies.admissionregistration.k8s.io",
    "validatingadmissionpolicybindings.admissionregistration.k8s.io",
]
_FLOW_CONTROL = [
    f"{name}.flowcontrol.apiserver.k8s.io"
    for name in ("flowschemas", "prioritylevelconfigurations")
]
_SERVER_READS = {
    ("TEN-",): [*RBAC, "serviceaccounts", DEFINITIONS],
    ("TEN-", "AVL-STA-", "AVL-WBH-"): ["namespaces"],
    ("TEN-FLW-",): _FLOW_CONTROL,
    (*ADMISSION, Tag.POD_ADMISSION): [
        *_POLICIES,
        "resourcequotas",
        "limitranges",
        "priorityclasses.scheduling.k8s.io",
    ],
}
"""What the API server decides by. Without its RoleBindings, for example, a copy would deny every request."""
_WITHOUT_REQUEST = ("permission-granted", "missing-object-quota")
"""The cause codes of admission checks that do not follow from a write."""
_PLUGINS = {"PodSecurity", "ResourceQuota", "LimitRanger", "ValidatingAdmissionPolicy", "Priority"}
_ADMISSION_FILE = "--admission-control-config-file"


class Evaluation:
    """Watches one check on a copy, and revises the findings that may not hold for the source.

    Call `start` before the check's fixtures, `revise` after the check, and `stop` in any case. See
    `SourceAdmission` for ``source``.
    """

    _remedy = ON_SOURCE

    def __init__(
        self,
        cluster: ConnectedCluster,
        check: str,
        judge: Judge,
        *,
        source: ConnectedCluster | None = None,
    ) -> None:
        self._cluster = cluster
        self._check = check
        self._judge = judge
        self._about = about(cluster.state)
        self._source = SourceAdmission(cluster, source)
        self._log = RequestLog(cluster.client.who, self._about.unread, judge.findings)

    def start(self) -> None:
        """Starts to log the check's requests.

        Raises `Inconclusive` if the copy lacks objects that its API server needs for this check.
        """
        unread = self._about.unread
        missing = self._missing_resources()
        if missing:
            plurals = listed(name.partition(".")[0] for name in missing)
            remedy = remedy_for(unread.get(min(missing), ""))
            raise Inconclusive(f"the copy lacks the source's {plurals}", remedy=remedy)

        # A cached list needs no request, so the log would not see that the check reads the kind.
        snapshot = self._cluster.snapshot
        unread_kinds = [kind for kind in self._cluster.kinds if kind.qualified in unread]
        if any(snapshot.is_cached(kind.api_version, kind.kind) for kind in unread_kinds):
            snapshot.forget()

        self._cluster.guard.observer = self._log

    def _missing_resources(self) -> list[str]:
        """Returns the resources of `_SERVER_READS` for this check that were not copied."""
        needed: set[str] = set()
        for groups, names in _SERVER_READS.items():
            if self._check.startswith(prefixes_of(*groups)):
                needed.update(names)

        unread = self._about.unread
        missing = []
        for name in needed:
            whole_group = f"*.{name.partition('.')[2]}"
            if name in unread or whole_group in unread:
                missing.append(name)
        return missing

    def stop(self) -> None:
        self._cluster.guard.observer = None

    def revise(self) -> None:
        """Changes the check's findings in place, and adds an inconclusive one for each doubt about a pass."""
        findings = self._judge.findings
        if self._check in prefixes_of(Tag.READS_ADD_ONS) and self._log.redacted:
            findings.clear()
            self._judge.tables.clear()
            self._judge.skipped(
                listed(self._log.redacted), f"their values are not copied; remedy: {ON_SOURCE}"
            )
            return

        try:
            findings[:] = list(self._revised())
            doubts = list(self._doubts_about_pass()) if findings else []
        except K8shaError as error:
            findings.clear()
            doubts = [f"cannot tell whether the source would answer the same: {error}"]

        for doubt in doubts:
            self._add_doubt(doubt)

    def _add_doubt(self, doubt: str) -> None:
        self._judge.inconclusive(THE_COPY, f"{doubt}; remedy: {ON_SOURCE}")

    def _revised(self) -> Iterator[Finding]:
        """Yields the findings, with a failure made inconclusive if the source might deny what the copy admitted.

        A finding of an admission check is about the last write before it.
        """
        writes = dict(self._log.writes) if self._check in ADMISSION else {}
        write = None
        for index, finding in enumerate(self._judge.findings):
            write = writes.get(index, write)
            is_admitted = finding.verdict is Verdict.FAILED and not finding.code.startswith(
                _WITHOUT_REQUEST
            )
            if write and is_admitted and (deniers := self._possible_deniers(write)):
                reason = f"the copy admits it, but does not run {listed(deniers)}; remedy: {self._remedy}"
                yield Finding.inconclusive(
                    finding.subject,
                    reason,
                    name=finding.name,
                    namespace=finding.namespace,
                    about=finding.object,
                    related=finding.related,
                )
            elif finding.verdict is Verdict.INCONCLUSIVE and PLACEHOLDER.search(finding.seen):
                # The pattern finds a redacted value in any wording. The verdict stays.
                yield replace(
                    finding, seen=f"it depends on a value that was not copied; remedy: {ON_SOURCE}"
                )
            elif finding.fix and PLACEHOLDER.search(repr(finding.fix)):
                # It would overwrite the real value.
                yield replace(finding, fix=None)
            else:
                yield finding

    def _possible_deniers(self, write: Write) -> set[str]:
        """Returns the admission steps that the copy does not run, and that may deny the write in the source."""
        source = self._source
        deniers = set(source.skipped_for(write))
        if self._check == check_with(Tag.POD_BY_CONTROLLER):
            deniers.update(source.skipped_for(Write("CREATE", "", "pods", write.namespace)))

        has_level = "pod-security.kubernetes.io/enforce" in labels_of(
            source.namespace(write.namespace)
        )
        if self._check in POD_SECURITY and not has_level and _ADMISSION_FILE in source.flags:
            deniers.add(f"the Pod Security defaults in the source's {_ADMISSION_FILE}")

        enabled = source.flags.get("--enable-admission-plugins", ())
        if self._check == check_with(Tag.EXTERNAL_IPS) and (
            not source.flags or "DenyServiceExternalIPs" in enabled
        ):
            deniers.add("the admission plugin DenyServiceExternalIPs, which the source may enable")
        return deniers

    def _doubts_about_pass(self) -> Iterator[str]:
        """Yields each reason why the check might fail in the source although it passes on the copy."""
        check = self._check
        source = self._source
        if check in ACCEPTANCE:
            writes = {write for _, write in self._log.writes}
            skipped = {name for write in writes for name in source.skipped_for(write)}
            if skipped:
                yield f"it does not run {listed(skipped)}, which may deny these requests in the source"
        if check in AUTHORIZATION or check in ADMISSION:
            yield from self._other_flags()
        if check in prefixes_of(Tag.ADMISSION_POLICIES) and self._about.unenforced_policies:
            yield f"it does not enforce the policies {listed(self._about.unenforced_policies)}"
        if check == check_with(Tag.QUOTA_USAGE):
            for quota in self._cluster.snapshot.list("v1", "ResourceQuota"):
                counted = {
                    name.removeprefix("count/") for name in value_at(quota, "spec.hard") or ()
                }
                unread = counted & self._about.unread.keys()
                if unread:
                    name = f"{quota['metadata']['namespace']}/{name_of(quota)}"
                    yield f"ResourceQuota {name} counts {listed(unread)}, which were not copied"

    def _other_flags(self) -> Iterator[str]:
        """Yields the flags of the source's API server that may make it allow more than the copy."""
        flags = self._source.flags
        modes = flags.get("--authorization-mode", set()) - {"Node", "RBAC", ""}
        if modes:
            yield f"the source also has the authorizers {listed(modes)}, which may allow more than RBAC"
        if "--authorization-config" in flags:
            yield "the source's --authorization-config may allow more than RBAC"
        if self._check in ADMISSION and (
            disabled := flags.get("--disable-admission-plugins", set()) & _PLUGINS
        ):
            yield f"the source disables the admission plugins {listed(disabled)}"
        if self._check in POD_SECURITY and _ADMISSION_FILE in flags:
            yield f"the source's {_ADMISSION_FILE} may exempt users or namespaces from Pod Security"

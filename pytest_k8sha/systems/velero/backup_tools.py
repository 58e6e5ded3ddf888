"""The claims that Velero's Schedules cover, and why they do not cover the others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.obstacles import missing_secret
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.finding import RootCause, ref_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.namespaces.method import NamespaceBackupTool
from pytest_k8sha.extension import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.models.backups import claims as cluster_claims
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import (
    OUTSIDE,
    RECENT,
    THEN_BACK_UP,
    Coverage,
    State,
    Store,
)
from pytest_k8sha.systems.velero import last_success, policies
from pytest_k8sha.systems.velero.installation import GROUP, Installation, started
from pytest_k8sha.systems.velero.namespace_backup import VeleroBackup
from pytest_k8sha.systems.velero.recovery_points.evidence import (
    BackupEvidence,
    ExpectedSnapshots,
    may_hold,
)
from pytest_k8sha.systems.velero.recovery_points.locations import store_of
from pytest_k8sha.systems.velero.recovery_points.restores import CompletedRestores
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.scope import (
    NAMESPACES,
    SELECTS_NOTHING,
    describe_missing,
    has_redacted_scope,
    judge_scope,
    missing_namespaces,
)
from pytest_k8sha.systems.velero.snapshot_count import Shortfall, shortfall
from pytest_k8sha.systems.velero.template import (
    CLAIMS,
    LEFT_OUT,
    NEEDS_PATTERNS,
    UNKNOWN_VERSION,
    Choice,
    includes,
    needs_pattern,
)
from pytest_k8sha.systems.velero.volume_methods import Method, VolumeMethods

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.coverage.recency import Recency
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_UNCLAIMED = {"Available", "Released", "Failed"}
_SIMILAR = 0.75
"""The similarity from which one name counts as a misspelling of another."""


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    if not objects.serves(GROUP, "Schedule"):
        return

    restores = CompletedRestores(objects)
    yield from map(restores.added_to, _answers(objects, claims))


def _answers(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    namespaces = {name_of(obj): obj for obj in objects.list("", "Namespace")}
    installations: dict[str, Installation] = {}
    all_claims = _AllClaims(objects, claims)
    schedules = []
    for obj in objects.list(GROUP, "Schedule"):
        home = obj["metadata"]["namespace"]
        velero = installations.setdefault(home, Installation(objects, home))
        schedules.append(_Schedule(obj, velero, namespaces, all_claims))

    # What is known of a namespace as a whole is computed once, however many claims it has.
    names = {claim.namespace for claim in claims}
    including = {name: [s for s in schedules if s.may_include(name)] for name in names}
    unscheduled = _unscheduled_backups(objects, names)
    omissions: dict[str, Coverage | None] = {}
    copying_nothing = {
        name: [s for s in including[name] if s.misses_all(name, own)]
        for name, own in grouped((claim.namespace, claim) for claim in claims).items()
    }

    for claim in claims:
        for schedule in including[claim.namespace]:
            misses_its_target = schedule in copying_nothing[claim.namespace]
            yield replace(schedule.coverage(claim), misses_its_target=misses_its_target)

        for backup, store in unscheduled[claim.namespace]:
            if may_hold(objects, backup, claim):
                reason = "it may be in a recent Velero Backup that no Schedule created"
                yield Coverage(
                    claim, State.UNKNOWN, reason, store=store if store.is_in_cluster else None
                )

        if claim.namespace not in omissions:
            omissions[claim.namespace] = _misnamed(claim, schedules)
            if not (omissions[claim.namespace] or including[claim.namespace]):
                omissions[claim.namespace] = _omission(objects, claim, schedules)

        omission = omissions[claim.namespace]
        if omission:
            yield replace(omission, claim=claim)


def _unscheduled_backups(
    objects: ClusterObjects, namespaces: set[str]
) -> dict[str, list[tuple[Object, Store]]]:
    """Returns the recent Backups without a Schedule that may include each namespace. A pipeline may create those."""
    found: dict[str, list[tuple[Object, Store]]] = {name: [] for name in namespaces}
    for backup in objects.list(GROUP, "Backup"):
        if "velero.io/schedule-name" in labels_of(backup) or objects.age(started(backup)) > RECENT:
            continue
        if value_at(backup, "status.phase") in {"Failed", "FailedValidation", "Deleting"}:
            continue

        spec = backup.get("spec") or {}
        store = store_of(Installation(objects, backup["metadata"]["namespace"]), spec)
        is_unknown = has_redacted_scope(spec)
        for name in namespaces:
            if is_unknown or includes(spec, name):
                found[name].append((backup, store))
    return found


def _misnamed(claim: Claim, schedules: Sequence[_Schedule]) -> Coverage | None:
    """Finds a Schedule that leaves out the namespace of a claim, and names a similar one that does not exist."""
    namespace = claim.namespace
    for schedule in schedules:
        if not schedule.missing or schedule.may_include(namespace) or schedule.excludes(namespace):
            continue

        for name in schedule.missing:
            if _resembles(name, namespace):
                reason = f"{schedule.name} {describe_missing([name])}, instead of {namespace}"
                remedy = f"replace {name} with {namespace} in {NAMESPACES} of {schedule.name}; {THEN_BACK_UP}"
                return Coverage(
                    claim,
                    State.MISNAMED,
                    reason,
                    remedy,
                    store=schedule.store_for(claim),
                    caused_by=schedule.misnamed_cause(namespace, remedy),
                )
    return None


def _omission(objects: ClusterObjects, claim: Claim, schedules: Sequence[_Schedule]) -> Coverage:
    """Says why no Schedule includes the namespace of a claim, and which one to change."""
    namespace = claim.namespace
    reason = f"no Velero Schedule includes the namespace {namespace}"

    for schedule in schedules:
        if schedule.excludes(namespace):
            reason += f"; {schedule.name} excludes it"
            remedy = f"change spec.template.excludedNamespaces of {schedule.name} so that it does not match {namespace}"
            remedy += f"; {THEN_BACK_UP}"
            return Coverage(claim, State.EXCLUDED, reason, remedy, store=schedule.store_for(claim))

    # Of the Schedules that work, one with a missing namespace may be the one that was meant.
    for schedule in sorted(schedules, key=lambda s: (s.is_failing, not s.missing)):
        store = schedule.store_for(claim)
        if schedule.method(claim).state > State.UNKNOWN or (store and store.is_in_cluster):
            continue

        remedy = f"add {namespace} to {NAMESPACES} of {schedule.name}"
        if schedule.is_failing:
            remedy = f"first repair {schedule.name}, whose backups do not complete; then {remedy}"
            remedy += f"; {THEN_BACK_UP}"
        if schedule.missing:
            reason += f"; {schedule.name} {describe_missing(schedule.missing)}"
            remedy += f"; it {describe_missing(schedule.missing)}"
        return Coverage(claim, State.NOT_SELECTED, reason, remedy, store=store)

    remedy = (
        f"create a Velero Schedule that includes {namespace}, with File System Backup or snapshotMoveData, and a "
        f"storage location in {OUTSIDE}"
    )
    store = objects.shared(_best_location)
    return Coverage(
        claim, State.NOT_SELECTED, reason, remedy, store=store, has_no_schedules=not schedules
    )


def _best_location(objects: ClusterObjects) -> Store | None:
    """Returns the writable storage location that survives the largest loss."""
    stores = []
    for location in objects.list(GROUP, "BackupStorageLocation"):
        if value_at(location, "spec.accessMode") != "ReadOnly":
            velero = Installation(objects, location["metadata"]["namespace"])
            stores.append(store_of(velero, {"storageLocation": name_of(location)}))
    return min(stores, key=lambda store: store.survives, default=None)


def _resembles(missing: str, namespace: str) -> bool:
    """Whether a name looks like an earlier or misspelled name of a namespace, as ``shop-old`` does for ``shop``."""
    words = set(missing.split("-"))
    own_words = set(namespace.split("-"))
    if words <= own_words or own_words <= words:
        return True

    # Names such as team-a and team-b are alike because of a convention.
    differences = ("-".join(sorted(words - own_words)), "-".join(sorted(own_words - words)))
    return SequenceMatcher(None, *differences).ratio() >= _SIMILAR


class _AllClaims:
    """The claims of the cluster. A Backup also counts the snapshots of those that this run does not judge."""

    def __init__(self, objects: ClusterObjects, judged: Sequence[Claim]) -> None:
        self._objects = objects
        self._judged = grouped((claim.namespace, claim) for claim in judged)

    @cached_property
    def counts(self) -> Counter[str]:
        """How many claims each namespace has."""
        claims = self._objects.list("", "PersistentVolumeClaim")
        return Counter(obj["metadata"]["namespace"] for obj in claims)

    def in_namespace(self, namespace: str) -> Sequence[Claim]:
        return self._judged.get(namespace) or self._others.get(namespace, ())

    @cached_property
    def _others(self) -> dict[str, list[Claim]]:
        namespaces = self.counts.keys() - self._judged.keys()
        if not namespaces:  # `read` would return the claims of all namespaces
            return {}

        try:
            claims = cluster_claims.read(self._objects, namespaces)
        except K8shaError:  # the judged claims alone can still show that snapshots are missing
            return {}
        return grouped((claim.namespace, claim) for claim in claims)


class _Schedule:
    """One Schedule, and what its backups do with a claim."""

    def __init__(
        self, obj: Object, velero: Installation, namespaces: dict[str, Object], claims: _AllClaims
    ) -> None:
        self._claims = claims
        self.obj = obj
        self.velero = velero
        self.namespaces = namespaces
        self.name = f"Schedule {velero.namespace}/{name_of(obj)}"
        self.template = template_of(obj)
        self.is_redacted = has_redacted_scope(self.template)
        self.evidence = BackupEvidence(velero, obj)

    @cached_property
    def missing(self) -> list[str]:
        return missing_namespaces(self.template, self.namespaces)

    def may_include(self, namespace: str) -> bool:
        return self.is_redacted or includes(self.template, namespace)

    def excludes(self, namespace: str) -> bool:
        """Whether only ``excludedNamespaces`` keeps a namespace out."""
        without_exclusions = {**self.template, "excludedNamespaces": []}
        return includes(without_exclusions, namespace) and not self.may_include(namespace)

    def misses_all(self, namespace: str, claims: Sequence[Claim]) -> bool:
        """Whether the Schedule names a namespace and is meant to copy volumes, but copies none of its claims."""
        is_named = namespace in (self.template.get("includedNamespaces") or ())
        has_snapshots_off = self.template.get("snapshotVolumes") is False
        is_for_manifests = has_snapshots_off and not self.template.get("defaultVolumesToFsBackup")
        if not is_named or is_for_manifests:
            return False

        return all(self.method(claim).state is State.NO_DATA for claim in claims)

    def coverage(self, claim: Claim) -> Coverage:
        """Returns what the Schedule does with a claim, provided that it includes its namespace."""
        method = self.method(claim)
        state, reason, remedy = method
        # A Schedule for all namespaces does not show which claims its selector is meant for.
        is_meant = claim.namespace in (self.template.get("includedNamespaces") or ())
        answer = Coverage(
            claim,
            state,
            f"{self.name} {reason}",
            # Until the next Backup, the last one lacks the data, or has failed.
            f"{remedy}; {THEN_BACK_UP}" if remedy else "",
            self.obj,
            reported_as=(self.obj, last_success.OVERDUE),
            caused_by=self._stale_selector if is_meant and state is State.NOT_SELECTED else None,
        )
        recency = last_success.for_namespaces(self._recency, self._last_backup, [claim.namespace])
        answer = self.evidence.applied_to(recency.applied_to(answer, self._repair), method)
        if (
            answer.state is State.COVERED
            and self.evidence.snapshots
            and self.evidence.relies_on_count(claim, method)
        ):
            return self.evidence.with_count(answer, self._expected_snapshots)
        return answer

    @cached_property
    def _with_claims(self) -> list[str]:
        """The included namespaces that have claims."""
        return [name for name in self._claims.counts if self.may_include(name)]

    @cached_property
    def _expected_snapshots(self) -> ExpectedSnapshots:
        evidence = self.evidence
        required = withdrawn = 0
        for namespace in self._with_claims:
            for claim in self._claims.in_namespace(namespace):
                method = self.method(claim)
                if evidence.relies_on_count(claim, method):
                    required += 1
                elif method.state > State.UNKNOWN and evidence.is_relabelled(claim):
                    withdrawn += 1

        objects = self.velero.objects
        volumes = objects.list("", "PersistentVolume")
        withdrawn += sum(map(evidence.was_released_since, volumes))

        # A Backup of cluster-scoped resources also snapshots the volumes that have no claim.
        unclaimed = [obj for obj in volumes if value_at(obj, "status.phase") in _UNCLAIMED]
        claims = objects.list("", "PersistentVolumeClaim")
        included = [obj for obj in claims if evidence.includes(obj["metadata"]["namespace"])]
        possible = sum(map(evidence.existed, [*included, *unclaimed]))

        withdrawn += sum(evidence.existed(obj) for obj in included if is_being_deleted(obj))
        return ExpectedSnapshots(required, withdrawn, possible)

    @cached_property
    def _stale_selector(self) -> RootCause | None:
        """The cause that RST-VEL-008 reports if the label selector matches nothing at all."""
        try:
            return judge_scope(self.velero.objects, self.obj, self.namespaces).caused_by
        except K8shaError:
            return None  # the claim has no backup, whatever else the selector matches

    def misnamed_cause(self, namespace: str, remedy: str) -> RootCause | None:
        """Returns the cause for the claims of the namespace that the Schedule was meant to name."""
        left_out = [name for name in self.namespaces if not self.may_include(name)]
        similar = [name for name in left_out if _resembles(self.missing[0], name)]
        if len(self.missing) > 1 or len(similar) > 1:
            return None  # each namespace needs its own correction

        includes_others = len(left_out) < len(self.namespaces)
        name = "backup-of-missing-namespace" if includes_others else SELECTS_NOTHING
        title = f"Namespace {namespace} has no backup: {self.name} {describe_missing(self.missing)}"
        return RootCause(name, title, remedy, ref_of(self.obj))

    def store_for(self, claim: Claim) -> Store | None:
        """Returns where the Schedule would keep the data of a claim, if it included its namespace."""
        return self.evidence.store(claim, self.method(claim))

    @cached_property
    def _last_backup(self) -> Object | None:
        return self.velero.last_backup(self.obj)

    @cached_property
    def is_failing(self) -> bool:
        return self._recency.is_overdue or bool(last_success.last_failure(self.velero, self.obj))

    @cached_property
    def _recency(self) -> Recency:
        return last_success.recency_of(self.velero, self.obj)

    @cached_property
    def _repair(self) -> str:
        return last_success.remedy_for(self.velero, self.obj)

    def method(self, claim: Claim) -> Method:
        if self.is_redacted:
            return self._method_from_counts(claim)

        by_pattern = needs_pattern(self.template, claim.namespace)
        if by_pattern and self.velero.expands_patterns is False:
            remedy = (
                f"add {claim.namespace} to {NAMESPACES} of {self.name}, or upgrade to Velero 1.18"
            )
            return Method(State.NOT_SELECTED, NEEDS_PATTERNS, remedy)

        volumes = self._volumes
        if isinstance(volumes, Method):
            return self._obstacle or volumes

        method = self._omission(claim, volumes.choice)
        if method:
            return method
        if self._obstacle:
            return self._obstacle

        method = volumes.of(claim)
        if method.state is State.COVERED and value_at(self.obj, "status.phase") != "Enabled":
            return Method(State.UNKNOWN, f"{method.reason}, but Velero has not enabled it")
        if method.state is State.COVERED and by_pattern and self.velero.expands_patterns is None:
            return Method(State.UNKNOWN, f"{NEEDS_PATTERNS}, and {UNKNOWN_VERSION}")
        return method

    def _method_from_counts(self, claim: Claim) -> Method:
        """Judges a claim by the status of the last Backup, since the scope of the Schedule is redacted."""
        missing = self._shortfall
        if missing is None or claim.namespace not in missing.namespaces:
            return Method(State.UNKNOWN, f"has namespaces or resources that {REDACTED}")

        names = listed(sorted(missing.namespaces))
        counts = f"saved {missing.saved} of {missing.existing} volumes in its last Backup"
        reason = f"{counts}, and only {names} has as many as are missing; its namespaces {REDACTED}"
        remedy = f"add {names} to {NAMESPACES} of {self.name}, if it is not there: it {counts}"
        return Method(State.NOT_SELECTED, reason, remedy)

    @cached_property
    def _shortfall(self) -> Shortfall | None:
        return shortfall(self.velero, self.obj)

    @cached_property
    def _volumes(self) -> VolumeMethods | Method:
        """How the Schedule copies volumes, or else the result for all claims if its resource policy is unusable."""
        velero = self.velero
        kinds = list(velero.objects.kinds.values())
        choice = Choice.of(self.template, kinds)
        own_policy = value_at(self.template, "resourcePolicy.name") or ""
        names = (own_policy, velero.global_policy)
        if not any(names):
            return VolumeMethods(velero, self.name, self.template, choice)

        described = " and ".join(filter(None, names))
        reason = f"has the resource policy {described}, which is redacted or not understood"
        if is_redacted(names):
            return Method(State.UNKNOWN, reason)

        try:
            velero.objects.require_copied("configmaps")
            policy = policies.effective(velero.objects.cluster, velero.namespace, *names)
        except Inconclusive, NotEvaluated:
            return Method(State.UNKNOWN, reason)
        except policies.MissingPolicy as missing:
            reason = f"names the resource policy {missing.name}, which does not exist"
            remedy = f"create the ConfigMap {missing.name}"
            if missing.name == own_policy:
                remedy += f", or remove resourcePolicy from {self.name}"
            return Method(State.INACTIVE, reason, remedy)

        return VolumeMethods(velero, self.name, self.template, choice.under(policy, kinds))

    def _omission(self, claim: Claim, choice: Choice) -> Method | None:
        """Says why the backups do not include a claim of their namespaces. None if they do."""
        labels = labels_of(claim.obj)
        namespace_labels = labels_of(self.namespaces.get(claim.namespace, {"metadata": {}}))
        for kind, own_labels in (("namespace", namespace_labels), ("claim", labels)):
            if own_labels.get(LEFT_OUT) == "true":
                reason = f"skips the {kind}, which has the label {LEFT_OUT}"
                return Method(
                    State.EXCLUDED, reason, f"remove the label {LEFT_OUT} from the {kind}"
                )

        if choice.takes_claim(claim.obj, claim.pods):
            return None

        if not choice.takes_resource(CLAIMS):
            remedy = f"make the resource filters of {self.name} include pods, {CLAIMS} and persistentvolumes"
            return Method(State.NO_DATA, f"leaves out {CLAIMS}", remedy)

        reason = "has a label selector that matches neither the claim nor its pods"
        remedy = f"extend the label selector of {self.name} to these claims and their pods"
        return Method(State.NOT_SELECTED, reason, remedy)

    @cached_property
    def _obstacle(self) -> Method | None:
        """Why the Schedule makes no backups at all. None if nothing shows that."""
        if self.obj["spec"].get("paused"):
            return Method(State.INACTIVE, "is paused", f"set spec.paused of {self.name} to false")
        if value_at(self.obj, "status.phase") == "FailedValidation":
            remedy = f"correct what status.validationErrors of {self.name} reports"
            return Method(State.INACTIVE, "is invalid", remedy)
        if not self.obj["spec"].get("schedule"):
            remedy = f"set spec.schedule of {self.name} to a cron expression"
            return Method(State.INACTIVE, "has no cron expression", remedy)

        server = self.velero.server
        if server and server["spec"].get("replicas") == 0:
            remedy = f"scale Deployment {self.velero.namespace}/{name_of(server)} to one replica"
            return Method(State.INACTIVE, "has a Velero server with no replicas", remedy)

        return self._location_obstacle()

    def _location_obstacle(self) -> Method | None:
        """Says why Velero rejects the backups because of their BackupStorageLocation."""
        name = self.velero.location_name(self.template)
        if is_redacted(name):
            return Method(State.UNKNOWN, f"has storage settings that {REDACTED}")

        location = self.velero.location(self.template)
        secret = value_at(location, "spec.credential.name")
        if location is None:
            problem, remedy = "does not exist", "create it"
        elif value_at(location, "spec.accessMode") == "ReadOnly":
            problem, remedy = (
                "is read-only",
                "unless another cluster writes to it, make it ReadWrite",
            )
        elif value_at(location, "status.phase") == "Unavailable":
            problem, remedy = "is unavailable", "correct what its status.message reports"
        elif (
            secret
            and not is_redacted(secret)
            and missing_secret(self.velero.objects, self.velero.namespace, secret)
        ):
            problem, remedy = (
                f"lacks its Secret {secret}",
                "create that, or correct spec.credential",
            )
        else:
            return None

        subject = f"BackupStorageLocation {self.velero.namespace}/{name}"
        return Method(
            State.INACTIVE,
            f"writes to {subject}, which {problem}",
            f"{subject} {problem}: {remedy}",
        )


BACKUP_TOOLS = [NamespaceBackupTool("Velero", _coverage, method=VeleroBackup)]

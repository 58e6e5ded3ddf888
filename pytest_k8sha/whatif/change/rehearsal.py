"""Applies a change to a temporary copy. The cluster itself is only read, unless it is a twin that was made for this."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import changeable, definitions, policies, provider, reader
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.model import Impact
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.whatif import unread_resources
from pytest_k8sha.whatif.admission import Admission
from pytest_k8sha.whatif.bare_copy import UsedCopy
from pytest_k8sha.whatif.change import manifests, pruning, recreation, scaling, settling
from pytest_k8sha.whatif.change.applying import DATA, Applier, redacted
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.change.manifests import index
from pytest_k8sha.whatif.change.namespaces import Namespaces
from pytest_k8sha.whatif.change.releases import Rendering, Upgrade
from pytest_k8sha.whatif.change.states import Rehearsal, State

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.safety.journal import Journal


def rehearse_manifests(
    cluster: Cluster,
    rendered: list[Object],
    base: list[Object] | None,
    journal: Journal,
    stack: ExitStack | None = None,
) -> Rehearsal:
    """Applies the ``rendered`` manifests to a copy, and returns its state before and after.

    ``base`` has the manifests that are deployed now, and shows what the change removes. With ``stack``, the copy runs
    until that closes.
    """
    has_base = base is not None
    earlier = base or []

    source = changeable.adapted(reader.read(cluster.snapshot, cluster.name))
    # Without them, the controllers of the copy would never finish the rollout of a Deployment.
    unread_resources.require(source, ["replicasets.apps"])

    originals = _originals(cluster)
    live = {key: originals.get(key, obj) for key, obj in index(source).items()}

    namespaces = Namespaces([*rendered, *earlier], cluster.kinds, live)
    deployed = Rendering.of(earlier, namespaces) if has_base else None
    upgrade = Upgrade(live, Rendering.of(rendered, namespaces), deployed)
    desired = upgrade.desired
    previous = upgrade.previous

    if originals and not has_base:
        # Without a base, only the unredacted object shows whether a manifest changes it.
        originals |= _read_originals(
            cluster, live, (desired.keys() & live.keys()) - originals.keys()
        )

    plan = pruning.plan(live, desired, previous if has_base else None)
    remaining = {key: obj for key, obj in (live | desired).items() if key not in plan.deleted}
    groups = _custom_groups([*live, *desired])
    written = [key for key, obj in desired.items() if key not in live or obj != previous.get(key)]

    with ExitStack() as inner:
        if provider.take_for_rehearsal(cluster.state, journal):
            twin = writable(cluster, cluster.state)
            before = _state_of(twin, source, copied=source)
        else:
            source = definitions.with_schemas(source, manifests.schema_groups(written))
            source = definitions.without_unused(source, manifests.schema_groups(desired))
            state = (stack or inner).enter_context(provider.temporary_twin(source, journal))
            twin = writable(cluster, state)
            before = read_state(twin, source)

        autoscaled = set(scaling.autoscalers(remaining))
        applier = Applier(twin.client, source, originals, groups, autoscaled)
        result = Rehearsal(
            before,
            before,
            plan,
            changed=applier.changed,
            recreated=applier.recreated,
            changed_fields=applier.changed_fields,
            custom_groups=groups,
            departures=upgrade.departures,
        )
        if namespaces.default:
            text = f"they are applied to {namespaces.default}"
            result.applied.append(Finding.passed("manifests without a namespace", text))
        if not (originals or has_base):
            reason = "a twin lacks them, so their changes show only with --base"
            result.applied.append(Finding.skipped("redacted values", reason))

        workloads = settling.Progress(twin.client).objects
        _apply(applier, result, desired, previous)
        touched = [*result.changed, *plan.deleted]
        result.recreated.update(recreation.along_with(touched, desired, live, source))
        result.applied += upgrade.effects()
        result.applied += scaling.effects(upgrade, touched, autoscaled)

        for difference in provider.about(twin.state).differences:
            reason = f"it differs from the cluster: {difference}"
            result.applied.append(Finding.skipped("the copy", reason))

        deleted = _prune(applier, result)
        settle(twin, source, result, workloads, deleted)

    if stack:
        result.copy = UsedCopy(twin.state, result.after.snapshot)
    return result


def _read_originals(
    cluster: Cluster, live: Mapping[Key, Object], keys: Collection[Key]
) -> dict[Key, Object]:
    """Reads objects from the cluster, unredacted. Secrets are left out."""
    originals = {}
    for key in keys:
        if key.kind != "Secret":
            kind = cluster.client.discovery.find(live[key]["apiVersion"], key.kind)
            originals[key] = cluster.client.get(kind.path(key.namespace, key.name))
    return originals


def _custom_groups(keys: Collection[Key]) -> set[str]:
    """Returns the API groups of the CustomResourceDefinitions, which are named ``plural.group``."""
    return {key.name.partition(".")[2] for key in keys if key.kind == "CustomResourceDefinition"}


def writable(cluster: Cluster, copy: ClusterState) -> Cluster:
    """Returns a connection to a copy of the cluster that may change it."""
    return Cluster(
        copy,
        LocalProvider(),
        run=cluster.run,
        private=Path(copy.place),
        ceiling=Impact.DISRUPT,
    )


def settle(
    twin: Cluster,
    source: ClusterSnapshot,
    result: Rehearsal,
    before: Mapping[Key, Object],
    deleted: Collection[Key] = (),
) -> None:
    """Waits for the rollouts, and completes the result. ``before`` are the objects of `settling.Progress`."""
    if deleted or result.changed:
        result.stuck = settling.wait(twin.client, before)
        events = twin.resource("v1", "Event").list(fields="reason=Preempted")
        result.preempted = {event["involvedObject"].get("uid") for event in events}
        result.after = read_state(twin, source, deleted)


def _apply(
    applier: Applier, result: Rehearsal, desired: dict[Key, Object], base: Mapping[Key, Object]
) -> None:
    """Applies all manifests in order, and adds the findings to ``result``."""
    relaxed, unenforced = _relaxed_policies(applier.source, desired)
    # A policy that the change leaves alone must still equal its base after it is relaxed.
    base = dict(base)
    for key, policy in relaxed.items():
        if key in base and base[key] == desired[key]:
            base[key] = policy

    for key, manifest in (desired | relaxed).items():
        _apply_manifest(applier, result, key, manifest, base.get(key))

    reason = "it keeps the fields that its manifest lacks; --base DIR shows their removal"
    result.applied += [Finding.skipped(key, reason) for key in applier.with_extra_fields]
    if not result.changed:
        return

    for name, reason in unenforced.items():
        key = Key("admissionregistration.k8s.io", "ValidatingAdmissionPolicy", "", name)
        result.applied.append(Finding.inconclusive(key, f"the copy does not enforce it: {reason}"))


def _apply_manifest(
    applier: Applier, result: Rehearsal, key: Key, manifest: Object, base: Object | None
) -> None:
    if (key.group, key.kind) in DATA:
        obj = redacted(manifest)
        if obj.get("data"):
            result.data[key] = obj

    had_count = key in applier.autoscaled and value_at(base, "spec.replicas") is not None
    if had_count and value_at(manifest, "spec.replicas") is None:
        reason = "removing spec.replicas can scale it to 1 until its autoscaler acts"
        result.applied.append(Finding.inconclusive(key, reason))

    if not key.name or (pruning.is_hook(manifest) and key.kind in {"Job", "Pod"}):
        reason = "hooks and objects with generateName are not run"
        result.applied.append(Finding.skipped(key, reason))
        return

    findings = list(applier.apply(manifest, base))
    result.applied += findings
    if findings and key.group not in BUILT_IN_GROUPS:
        result.custom_resources.append(manifest)


def _relaxed_policies(
    source: ClusterSnapshot, desired: Mapping[Key, Object]
) -> tuple[dict[Key, Object], dict[str, str]]:
    """The policies of the change as a copy holds them, and those that it cannot enforce, with the reason."""
    snapshot = replace(source, objects=dict(source.objects))
    for resource, suffix in ((policies.POLICIES, ""), (policies.BINDINGS, "Binding")):
        added = {
            key: obj
            for key, obj in desired.items()
            if key.kind == f"ValidatingAdmissionPolicy{suffix}"
        }
        snapshot.objects[resource] = list(
            ({Key.of(obj): obj for obj in source[resource]} | added).values()
        )

    policies.relax(snapshot)
    objects = (*snapshot[policies.POLICIES], *snapshot[policies.BINDINGS])
    relaxed = {Key.of(obj): obj for obj in objects if Key.of(obj) in desired}
    return relaxed, policies.unenforced(snapshot)


def _originals(cluster: Cluster) -> dict[Key, Object]:
    """The unredacted objects that the reader left in the cache."""
    kinds = [] if cluster.state.provider == "twin" else cluster.kinds
    return {
        Key.of(obj): obj
        for kind in kinds
        for obj in cluster.snapshot.cached(kind.api_version, kind.kind) or ()
    }


def _prune(applier: Applier, result: Rehearsal) -> set[Key]:
    """Deletes the pruned objects from the copy, and returns the keys of all that is deleted.

    Deletes the dependents too, since no operator removes the finalizers of their owners on the copy.
    """
    live = result.before.objects
    accepted = []
    for key in filter(live.__contains__, result.pruning.deleted):
        refusal = applier.delete(live[key], dry_run=True)
        if refusal:
            result.applied.append(
                harmful(key, f"the API server refuses to delete it: {refusal}", "deletion-rejected")
            )
        else:
            accepted.append(key)

    deleted = pruning.with_dependents(live, accepted)
    for key in deleted:
        if key.kind != "CustomResourceDefinition":  # its kind must stay readable
            applier.delete(live[key])
    return set(deleted)


def read_state(twin: Cluster, source: ClusterSnapshot, deleted: Collection[Key] = ()) -> State:
    """Reads the objects of the copy, and returns its state without those that ``deleted`` covers."""
    twin.snapshot.forget()
    copied = reader.read(twin.snapshot, source.source)
    return _state_of(twin, source, copied, deleted)


def _state_of(
    twin: Cluster, source: ClusterSnapshot, copied: ClusterSnapshot, deleted: Collection[Key] = ()
) -> State:
    """Asks admission whether it would accept a new pod of each workload. ``copied`` has the objects of the copy.

    Objects that are terminating, or that ``deleted`` covers, are left out: their finalizers may never be removed on the
    copy.
    """
    namespaces = {key.name for key in deleted if key.kind == "Namespace"}

    def remains(obj: Object) -> bool:
        return not (
            is_being_deleted(obj)
            or Key.of(obj) in deleted
            or obj["metadata"].get("namespace") in namespaces
        )

    objects: dict[str, Sequence[Object]] = {
        resource: list(filter(remains, objects)) for resource, objects in copied.objects.items()
    }
    snapshot = replace(source, objects=objects, unread=copied.unread | source.unread)

    state = State(snapshot, Rules.of(twin))
    admission = Admission(state.source, twin.client)
    for workload, replicas in state.replicas.items():
        pod = replicas[0].pod
        # The running pod still exists, so its name would conflict.
        renamed = {
            **pod,
            "metadata": {**pod["metadata"], "name": f"{pod['metadata']['name']}-next"},
        }
        replacement = admission.replacement(replace(replicas[0], pod=renamed))
        # A dry run counts against the quota in addition to the pod that it replaces.
        cause = replacement.cause
        if cause and cause.code == "rejected" and "exceeded quota" not in cause.text:
            state.rejections[workload] = cause.text
        elif replacement.exceeds_quota:
            state.rejections[workload] = "a ResourceQuota rejects a new pod"
    return state

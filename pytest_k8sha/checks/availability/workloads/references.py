"""Rules over replica counts and the Service of a StatefulSet."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions import surge
from pytest_k8sha.checks.availability.workloads.fixes import replicas as replica_fixes
from pytest_k8sha.checks.availability.workloads.fixes import services as service_fixes
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import POD, confinement
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.endpoints import is_headless
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.text import plural
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.models.workloads import keda, remedies, scale_to_zero, unmanaged_pods
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.manifests import Manifests, unknown_services
from pytest_k8sha.models.workloads.model import SINGLE_WORKER, Inventory, Workload
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.models.workloads.state import is_database

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge


@check(
    "AVL-WRK-001",
    "No workload depends on a single replica",
    severity="high",
    impact="observe",
    why="A single replica causes an outage during every node failure, drain and update.",
    remedy="Run two or more replicas of a service that keeps no data. A database needs replication with failover, and "
    "a program that must run alone needs leader election; otherwise accept the outage.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: replicas(manifests.inventory, 2, manifests),
    causes=[Cause("single-replica")],
    on_copy="configuration",
    tags=["workload-list"],
)
def check_two_replicas(inventory: Inventory, judge: Judge) -> None:
    """The fix for a Deployment sets three replicas, or `minReplicas: 3`, and adds a budget and spread
    constraints. There is no fix for a workload that an operator generates.

    A workload is any object that owns running pods. Its replicas are counted as follows:

    - A Deployment, StatefulSet or DaemonSet counts itself, even if an operator manages it. So does
      an Argo Rollout, for which a Deployment in `workloadRef` only provides the template.
    - For any other owner, the topmost one that has a replica count is the workload. The count comes
      from the CRD's `specReplicasPath`, or from the scale subresource.
    - If no owner has a replica count, or the user may not list the owners, the pods of the topmost
      known owner are counted, once for each component.
    - Workloads of one owner that run the same component behind one Service or PodDisruptionBudget
      are added up, such as Rook's monitors.

    These workloads need no second replica:

    - One that is scaled to 0, or that KEDA or Knative may scale to 0.
    - One that gets no requests, such as a controller or a load generator. It has no host port, no
      Service except for its metrics, and is not a database. `k8sha lint` reports it if the
      manifests do not show the Services of its namespace.
    - external-dns, `thanos compact`, kube-state-metrics and the Dex of Argo CD, which must not run
      twice.

    The finding is a suggestion for memcached, and for a workload whose only Service is a headless one
    that selects other workloads too.

    These workloads are reported, but get no fix:

    - A database, cache or broker, which is recognized by its image or port, and a pod that writes
      to a claim, or to an `emptyDir` for data such as `/var/lib/grafana`. The remedy is about
      the data, and names no replica count. If an operator's resource has a replica count, the remedy
      names that field.
    - One replica with the strategy `Recreate`, or with `maxSurge: 0`, which may be there so that two
      pods never run at once. With `Recreate`, the finding is a suggestion, except for a database.
    - A StatefulSet, an add-on's component, or a workload that is named as a controller, operator,
      scheduler or exporter gets no patch for a second replica, because that may need leader
      election. Ingress controllers, gateways, webhooks, CoreDNS, istiod and metrics-server do get
      one.
    """
    judge.add(with_fixes(inventory, replicas(inventory, 2), replica_fixes.fix))


def _three_replicas_in(manifests: Manifests) -> Iterator[Finding]:
    """Applies the rule to manifests. Skips workloads with one replica, which AVL-WRK-001 reports."""
    inventory = manifests.inventory
    single = {
        str(w)
        for w in inventory.scalable
        if inventory.wanted(w) < 2 and _unjudged(inventory, w, manifests) is None
    }
    return _replicas(
        inventory, [workload for workload in inventory.scalable if str(workload) not in single], 3
    )


@check(
    "AVL-WRK-002",
    "Every workload has three replicas, so that one may fail while another is drained",
    severity="low",
    impact="observe",
    why="With two replicas, a failure during an update or a drain leaves no replica.",
    remedy="Run three replicas, one in each zone. A database gets a further member only through its replication.",
    controls=REDUNDANCY,
    on_manifests=_three_replicas_in,
    causes=[
        Cause("too-few-replicas", "hygiene", "{object} {has|have} no spare replica during a drain")
    ],
    on_copy="configuration",
)
def check_three_replicas(inventory: Inventory, judge: Judge) -> None:
    """The check skips a workload with one replica that gets no requests, such as a controller or a
    load generator. Such a workload has no host port, no Service except for its metrics, and is not
    a database.
    """
    judge.add(with_fixes(inventory, replicas(inventory, 3), replica_fixes.fix))


def replicas(
    inventory: Inventory, least: int, manifests: Manifests | None = None
) -> Iterator[Finding]:
    """Each workload has ``least`` or more replicas, at the minimum of its autoscaler too. In manifests, a workload
    without a Service is a worker only if they show the Services."""
    return _replicas(inventory, inventory.scalable, least, manifests)


def _unjudged(
    inventory: Inventory, workload: Workload, manifests: Manifests | None
) -> Finding | None:
    """The result for a workload that needs no second replica, or whose number of replicas is unknown."""
    exemption = inventory.redundancy_exemption(workload)
    # A workload only seems to be a worker if its Service is in other manifests.
    if exemption == SINGLE_WORKER and manifests:
        if not manifests.shows_services(workload.namespace):
            exemption = ""
    if exemption:
        return Finding.not_applicable(workload, exemption)

    reason = scale_to_zero.unread_minimum(
        inventory.indexes, inventory.indexes.autoscaler_of(workload)
    )
    if not reason:
        return None

    return Finding.inconclusive(workload, reason)


def _replicas(
    inventory: Inventory, workloads: list[Workload], least: int, manifests: Manifests | None = None
) -> Iterator[Finding]:
    topology = Topology(inventory)
    for workload in workloads:
        unjudged = _unjudged(inventory, workload, manifests)
        yield _judge_replica_count(topology, workload, least) if unjudged is None else unjudged

    yield from unmanaged_pods.left_out(inventory)


def _judge_replica_count(topology: Topology, workload: Workload, least: int) -> Finding:
    inventory = topology.inventory
    scaler = inventory.indexes.autoscaler_of(workload)
    minimum = inventory.wanted(workload)

    words = [plural(minimum, "replica")]
    if minimum != workload.replicas:
        words.append("at its autoscaler's minimum")
    if workload.counted:
        words.append(f"({workload.counted})")

    excuse = _why_one_is_enough(inventory, workload)
    if excuse:
        words.append(excuse)

    remedy = shared_claims.decision(workload, inventory)
    if minimum < least and not remedy:
        scale_up = _more_replicas(inventory, workload, scaler, least)
        remedy = scale_up + _precondition(topology, workload, least)

    return Finding.that(
        minimum >= least,
        workload,
        " ".join(words),
        rule=f"a service has {least} replicas or more",
        remedy=remedy,
        related=[scaler] if scaler else [],
        field="spec.replicas",
        code="single-replica" if least == 2 else "too-few-replicas",
        suggestion=bool(excuse),
        variant="autoscaler" if least == 2 and workload.replicas > minimum else "",
    )


def _why_one_is_enough(inventory: Inventory, workload: Workload) -> str:
    """Returns why the outage of a single replica is intended or harmless, to follow "1 replica"; else empty."""
    if inventory.wanted(workload) != 1:
        return ""
    if shared_claims.is_single_by_choice(inventory, workload):
        return "with the strategy Recreate, so it seems meant to run alone"
    if any(program_of(container) == "memcached" for container in workload.default_containers):
        return "of memcached, whose clients read from their source when it is down"

    fronts = inventory.fronts_of(workload)
    if fronts and not is_database(workload) and not workload.host_ports:
        if all(_lists_peers(inventory, service) for service in fronts):
            return "whose only Service is a headless one for the members of several workloads"
    return ""


def _lists_peers(inventory: Inventory, service: Object) -> bool:
    """Whether a Service is headless and selects several workloads, as one for a gossip protocol does."""
    if not is_headless(service):
        return False

    templates = inventory.indexes.template_labels(service["metadata"].get("namespace", ""))
    selected = templates.select({"matchLabels": service["spec"]["selector"]})
    return len(list(islice(selected, 2))) == 2


def _precondition(topology: Topology, workload: Workload, least: int) -> str:
    """The end of a remedy, if more replicas would not start or would all run on one node."""
    cause = None if workload.operator else confinement(topology, workload, HOSTNAME)
    if cause and not cause.scalable and cause.field != f"{POD}.volumes":
        return f"; but first {cause.remedy}, as {cause.reason}"

    obstacle = surge.obstacle(topology, workload, least - workload.replicas - 1)
    if obstacle and obstacle.certain and not obstacle.claim and workload.replicas < least:
        return f"; but first {obstacle.remedy}, as {obstacle.reason}"
    return ""


def _more_replicas(
    inventory: Inventory, workload: Workload, scaler: Object | None, least: int
) -> str:
    """Returns the remedy that raises the replicas, in the object that decides their number."""
    count = "2 or more" if least == 2 else least
    if scaler is not None and (source := scale_to_zero.source_of(scaler)):
        remedy = f"set {keda.MINIMUM}: {count} in {source}"
    elif scaler is not None:
        remedy = remedies.for_object(scaler, f"set the autoscaler's spec.minReplicas: {count}")
    elif scale_to_zero.knative_minimum(workload) is not None:
        remedy = f"set the annotation autoscaling.knative.dev/min-scale: {least} in the Knative Service's template"
    elif workload.operator:
        return remedies.for_workload(workload, f"set spec.replicas: {count}")
    else:
        remedy = f"set spec.replicas: {count}"
        if (
            workload.kind == "Deployment"
            and workload.replicas == 1
            and not inventory.gets_requests(workload)
            and not shared_claims.stops_first(workload)
        ):
            remedy += "; otherwise set spec.strategy.type: Recreate"

    if scaler:
        return remedy

    return shared_claims.qualified(workload, remedy)


def _stateful_services_in(manifests: Manifests) -> Iterator[Finding]:
    checkable = []
    for workload in manifests.inventory.workloads:
        if not workload.spec.get("serviceName") or manifests.shows_services(workload.namespace):
            checkable.append(workload)
        else:
            yield unknown_services(workload, workload.namespace)

    yield from stateful_services(replace(manifests.inventory, workloads=checkable))


@check(
    "AVL-STS-001",
    "Every StatefulSet names a headless Service that selects its pods",
    severity="medium",
    impact="observe",
    why="Without the headless Service the members of a database cannot resolve each other's names, and a failover "
    "finds no new primary.",
    remedy="Create the headless Service that spec.serviceName names.",
    controls=REDUNDANCY,
    on_manifests=_stateful_services_in,
    causes=[
        Cause(
            "no-headless-service",
            "hygiene",
            "{object} {has|have} no headless Service for stable pod names",
        )
    ],
    on_copy="configuration",
)
def check_headless_services(inventory: Inventory, judge: Judge) -> None:
    require(inventory.workloads_of_kind("StatefulSet"), "StatefulSet")
    judge.add(with_fixes(inventory, stateful_services(inventory), service_fixes.fix_headless))


@remedies.for_any_kind
def stateful_services(inventory: Inventory) -> Iterator[Finding]:
    """The ``serviceName`` of each StatefulSet is a headless Service that selects its pods, so their names resolve."""
    services = {(namespace_of(s), name_of(s)): s for s in inventory.services}
    for workload in inventory.workloads_of_kind("StatefulSet"):
        if workload.derived:
            continue

        name = workload.spec.get("serviceName") or ""
        governing = services.get((workload.namespace, name))
        code = ""
        headless = f"with spec.clusterIP: None and spec.selector {text(workload.labels)}"
        remedy = (
            f"create a new Service {headless}, and name it in spec.serviceName; that field is immutable, so delete the "
            "StatefulSet with --cascade=orphan, apply it again, and restart its pods"
        )
        if not name:
            observation = "no serviceName: its pods have no DNS records"
            code = "missing-service-name"
        elif governing is None:
            observation = f"serviceName {name}: there is no such Service"
            code = "missing-service"
            remedy = f"create the Service {name} {headless}"
        elif not is_headless(governing):
            observation = (
                f"serviceName {name}: the Service is not headless, so its pods have no DNS records"
            )
            code = "service-not-headless"
        elif governing not in inventory.services_of(workload):
            observation = (
                f"serviceName {name}: the Service selects {text(governing['spec'].get('selector'))}"
            )
            remedy = f"set spec.selector of Service {name} to {text(workload.labels)}"
            code = "selector-mismatch"
        else:
            observation = f"headless Service {name}"

        is_unused = not name or (governing is None and not inventory.gets_requests(workload))
        if is_unused and inventory.is_single_worker(workload):
            yield Finding.not_applicable(workload, SINGLE_WORKER)
            continue

        yield Finding.that(
            not code,
            workload,
            observation,
            rule="the serviceName of a StatefulSet is a headless Service that selects its pods",
            remedy=remedy,
            related=[governing] if governing else [],
            field="spec.serviceName",
            code=code,
        )

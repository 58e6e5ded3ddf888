"""Provisions the fleet once per run, sets up each cluster, and deletes everything at the end."""

from __future__ import annotations

import json
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from filelock import FileLock

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.cleanup.recover import settle, sweep
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState
from pytest_k8sha.clusters.provisioner import LOCK_DEADLINE, ClusterProvisioner
from pytest_k8sha.clusters.spec import FleetSpec, TenantSpec
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import (
    ImpactRefused,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    TransportError,
)
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.experiments.undo_handlers import WAYS
from pytest_k8sha.plugin.collection import twin_checks
from pytest_k8sha.plugin.output import logs
from pytest_k8sha.plugin.readiness import Readiness
from pytest_k8sha.plugin.recording import teams
from pytest_k8sha.plugin.session import PROBE_IMAGE, Session

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models
    from pytest_k8sha.models.tenants.tenant import Tenant


REACH = 20.0
"""The total timeout, in seconds, for the first request to all existing clusters."""

_UNKNOWN: dict[str, Any] = {
    **dict.fromkeys(("version", "uid", "ceiling", "impact"), ""),
    "made": False,
    "members": 0,
    "nodes": 0,
    "capabilities": {},
}
"""The record line of a cluster about which nothing is known."""


def fleet(session: Session) -> Fleet:
    """Returns the fleet for this process. The process that owns the run creates it first, and shows progress."""
    folder = session.folder
    if session.joined:
        return _join(session, folder)
    if session.role != "worker" and not session.provided:
        return _create(session, folder)

    opened = _open(session, folder)
    _limit_impact(session, opened.values())
    return opened


def _create(session: Session, folder: RunFolder) -> Fleet:
    """Creates and sets up the clusters, and stores the outcome in the run's folder for the workers."""
    with session.progress.during("preparing the clusters"):
        if session.checks:
            settled(session, patient=True)  # a check may look at every namespace

        _provide(session, folder)
        opened = _open(session, folder)
        for cluster in opened.values():
            cluster.retries.enabled = cluster.is_read_only

        _check_reachable(session, opened)
        _set_up(session, opened)
        for cluster in opened.values():
            cluster.retries.enabled = False

    session.provided = True
    if session.options.filtered:
        teams.validate(session, opened)

    _limit_impact(session, opened.values())
    session.config.hook.pytest_k8sha_fleet(config=session.config, fleet=opened)
    return opened


def _join(session: Session, folder: RunFolder) -> Fleet:
    """Opens the clusters of a drill. The first verify step that uses a cluster creates its tenants."""
    opened = _open(session, folder)
    with FileLock(folder.path / "fleet.lock", timeout=LOCK_DEADLINE):
        for name in session.names:
            if Readiness.load(folder, name).problem:
                _set_up_cluster(session, opened, name)
    return opened


def _provide(session: Session, folder: RunFolder) -> None:
    """Creates, reuses or attaches the clusters, and lists them in the run's folder."""
    provisioner = ClusterProvisioner(session.settings, session.registry, session.progress)
    if session.options.keep != "never":
        _keep(session, provisioner)

    try:
        if session.options.reuse:
            for name in provisioner.unlike(session.spec):
                session.progress.warn(
                    f"{name}: the kept cluster has different options, so this run creates its own"
                )

        provisioner.provide(
            folder, session.spec, reuse=session.options.reuse or session.options.keep != "never"
        )
    except (K8shaError, OSError) as error:
        # Tried once per run: each test reports the failure without waiting for a retry.
        if not folder.fleet_file.exists():
            broken = {name: {"problem": str(error)} for name in session.spec.clusters}
            session.save(folder.fleet_file.name, {"clusters": broken})


def _keep(session: Session, keeper: ClusterProvisioner) -> None:
    """Creates the clusters as `k8sha up` does. Whether they are kept is decided at the end."""
    creatable = {n: o for n, o in session.spec.clusters.items() if o.provider != "context"}
    before = set(keeper.kept())
    if creatable:
        try:
            keeper.keep(FleetSpec(clusters=creatable))
        except K8shaError as error:
            session.progress(f"not all clusters can be kept: {error}")
        session.kept = sorted(set(keeper.kept()) - before)


def _open(session: Session, folder: RunFolder) -> Fleet:
    """Opens the clusters that the run's folder lists."""
    opened = Fleet.open(folder, session.registry)
    # On an existing cluster, the impact limit also applies to the set-up.
    _limit_impact(session, [cluster for cluster in opened.values() if not cluster.state.made])
    return opened


def _limit_impact(session: Session, clusters: Iterable[Cluster]) -> None:
    """Lowers the impact ceilings to ``--k8sha-impact``."""
    limit = session.options.impact
    for cluster in clusters:
        if limit and cluster.ceiling > limit:
            cluster.ceiling = limit
            cluster.guard.ceiling = limit


def _check_reachable(session: Session, opened: Fleet) -> None:
    """Records unreachable existing clusters as missing, so that no check waits for them again.

    They share one timeout, which also covers a credential plugin that waits for a login.
    """
    existing = [name for name, cluster in opened.items() if not cluster.state.made]
    # Reading the capabilities sends the first requests.
    jobs = {name: partial(getattr, opened[name], "capabilities") for name in existing}
    answers = at_once(jobs, REACH)

    missing = {}
    for name, answer in answers.items():
        if isinstance(answer, TransportError):
            missing[name] = str(answer)
    for name in existing:
        if name not in answers:
            missing[name] = (
                f"no response within {REACH:g} s; its control plane may be down, "
                "or its credential plugin may be waiting for a login"
            )
    if not missing:
        return

    for name, problem in missing.items():
        opened.lose(name, problem)
    entries = {name: entry.as_dict() for name, entry in opened.entries.items()}
    session.save(session.folder.fleet_file.name, {"clusters": entries})


def _set_up(session: Session, opened: Fleet) -> None:
    """Probes each cluster, applies its manifests and creates its declared tenants. Clusters fail independently."""
    with ThreadPoolExecutor(max_workers=max(1, len(opened))) as pool:
        futures = [pool.submit(_set_up_cluster, session, opened, name) for name in opened]
        for future in futures:
            future.result()

    for name, problem in opened.broken.items():
        facts = {
            **_UNKNOWN,
            "name": name,
            "provider": session.spec.clusters[name].provider,
            "problem": problem,
        }
        session.save(Readiness.file(name), asdict(Readiness(problem=problem, facts=facts)))


def _set_up_cluster(session: Session, opened: Fleet, name: str) -> None:
    """Sets up one cluster, and stores its readiness. An error becomes its problem, with the step that failed."""
    cluster = opened[name]
    order = opened.entries[name]
    ready = Readiness(facts=_facts(session, cluster))
    step = "could not install Chaos Mesh"
    try:
        # First, because the capabilities include its API group.
        _install_chaos_mesh(session, cluster)

        step = "could not be read"
        capabilities = cluster.capabilities
        ready.capabilities = asdict(capabilities)
        ready.facts |= {
            "version": capabilities.version,
            "uid": capabilities.uid,
            "members": capabilities.counts.get("members", 0),
            "nodes": capabilities.counts.get("nodes", 0),
            "capabilities": capabilities.as_dict(),
        }
        images = dict.fromkeys([*order.build, *order.images])
        for number, image in enumerate(images, start=1):
            step = f"could not load the image {image}"
            session.progress(
                f"{name}: copying image {number} of {len(images)} to the nodes: {image}"
            )
            cluster.load_image(image, order.build.get(image))

        if order.apply:
            step = "could not apply the manifests of `apply`"
            session.progress(f"{name}: applying the manifests of the fleet file")
            cluster.node_images.progress = session.progress
            _apply(cluster, [Path(p) for p in order.apply])

        for tenant in session.models.prepare(order.tenants):
            step = f"could not set up tenant {tenant.name}"
            session.progress(f"{name}: tenant {tenant.name} (model: {tenant.model})")
            session.models.create(cluster, tenant)
            ready.tenants.append(tenant.model_dump(mode="json"))

        if ready.tenants:
            from pytest_k8sha.models.tenants.discovery import unmapped

            ready.notes = unmapped.notes(cluster, order.tenants)
            for note in ready.notes:
                session.progress.say(note)

        if session.checks or session.options.filtered:
            teams.discover(session, cluster, order.tenants, ready)
            if twin_checks.is_twin_context(cluster):
                ready.facts[twin_checks.IS_TWIN] = True

        session.config.hook.pytest_k8sha_cluster_ready(cluster=cluster, ready=ready)
    except K8shaError as error:
        ready.problem = f"cluster {name} {step}: {error}"
        ready.facts["problem"] = ready.problem

    session.save(Readiness.file(name), asdict(ready))


def _install_chaos_mesh(session: Session, cluster: Cluster) -> None:
    """Acts on the key ``chaos_mesh``. A run that may inject no fault installs nothing."""
    order = session.spec.clusters.get(cluster.name)
    if order is None or order.chaos_mesh is None:
        return

    from pytest_k8sha.experiments.faults.engine import CHAOS_ENGINES

    impact = min(cluster.ceiling, session.options.impact or Impact.DISRUPT)
    if impact < Impact.DISRUPT:
        session.progress.say(
            f"{cluster.name}: chaos_mesh is ignored: it needs the impact ceiling disrupt, not {impact}"
        )
        return

    cluster.node_images.progress = session.progress
    provider: Any = cluster.provider  # the spec has checked that it has this method
    installers = {system.name: each for system, each in CHAOS_ENGINES.part("_installer").items()}
    installers["Chaos Mesh"](
        cluster, order.chaos_mesh, provider.chaos_mesh_values(), session.progress
    )
    vars(cluster).pop("capabilities", None)  # those of an existing cluster have been read already


def _apply(cluster: Cluster, paths: Iterable[Path]) -> None:
    """Applies the fleet file's manifests. If they use the probe image, it is made available on every node."""
    from pytest_k8sha.experiments.connections.probing.probe_pods import image_of
    from pytest_k8sha.experiments.tenant_pods import ensure_image

    image = image_of(cluster)
    objects = manifests.load(paths, {PROBE_IMAGE: image})
    if image in json.dumps(objects, default=str):
        ensure_image(cluster)

    cluster.apply(objects)


def _facts(session: Session, cluster: Cluster) -> dict[str, Any]:
    """Returns the cluster's line of the record, as far as it is known without a request."""
    state = cluster.state
    impact = cluster.ceiling
    if session.options.impact:
        impact = min(impact, session.options.impact)

    facts = {
        **_UNKNOWN,
        "name": cluster.name,
        "provider": state.provider,
        "ceiling": str(cluster.ceiling),
        "impact": str(impact),
        "made": state.made,
        "context": state.context,  # for the commands of a fix
    }
    if state.kubeconfig and not state.made:
        facts["kubeconfig"] = state.kubeconfig

    facts.update(state.details.get("source_facts", {}))
    return facts


def tenants(session: Session, cluster: Cluster) -> list[Tenant]:
    """Returns the tenants of a cluster. If none is declared, the first process that needs them creates two from the
    good template. For checks on a read-only existing cluster, it discovers them like `k8sha tenants find`.

    Raises `NotEvaluated` if there are none, and `Inconclusive` if the cluster rejects the requests.
    """
    orders = session.readiness(cluster.name).tenants or _undeclared_tenants(session, cluster)
    found = [session.models.describe(cluster, TenantSpec.model_validate(order)) for order in orders]
    for tenant in found:
        tenant.neighbours = tuple(other for other in found if other is not tenant)
    return found


def _undeclared_tenants(session: Session, cluster: Cluster) -> list[dict[str, Any]]:
    """Discovers or creates tenants once per run. A file passes them, or the failure, to the other processes."""
    file = f"tenants-{cluster.name}.json"
    path = session.folder.path / file
    with FileLock(path.with_suffix(".lock"), timeout=LOCK_DEADLINE):
        if not path.exists() and session.finds_tenants(cluster):
            session.save(file, _discover_tenants(session, cluster))
        if not path.exists():
            with session.progress.during(f"{cluster.name}: creating two tenants"):
                session.save(file, _create_default_tenants(session.models, cluster))
        data = json.loads(path.read_text())

    if data["problem"] and data["refused"]:
        raise NotEvaluated(data["problem"])
    if data["problem"]:
        raise Inconclusive(data["problem"])
    return list(data["tenants"])


def _discover_tenants(session: Session, cluster: Cluster) -> dict[str, Any]:
    """Finds the tenants that already exist on a cluster. Returns them, or the problem, as data for the other
    processes.
    """
    from pytest_k8sha.models.tenants.discovery import unmapped

    try:
        platform = session.readiness(cluster.name).teams.get("platform")
        orders, note = unmapped.proposed(cluster, platform)
        prepared = [order.model_dump(mode="json") for order in session.models.prepare(orders)]
    except K8shaError as error:
        problem = f"no tenants were found on cluster {cluster.name}: {error}"
        return {"problem": problem, "refused": isinstance(error, NotEvaluated), "tenants": []}

    session.progress.say(note)
    return {"problem": "", "refused": False, "tenants": prepared, "notes": [note]}


def _create_default_tenants(models: Models, cluster: Cluster) -> dict[str, Any]:
    """Creates two tenants. Returns them, or the problem, as data for the other processes.

    ``refused`` says that the impact ceiling forbids it, so that their tests are not evaluated rather than
    inconclusive.
    """
    orders = []
    try:
        overlays = []
        # API Priority and Fairness objects are cluster-scoped, so they need the impact ceiling disrupt.
        if cluster.ceiling >= Impact.DISRUPT:
            overlays.append(bundled("fixtures", "tenants", "fairness"))

        for prefix in ("acme", "globex"):
            order = models.ordinary(nonce(prefix), overlays)
            models.create(cluster, order)
            orders.append(order.model_dump(mode="json"))
    except ImpactRefused as error:
        problem = f"cannot create tenants on cluster {cluster.name}: {error}"
        return {"problem": problem, "refused": True, "tenants": []}
    except K8shaError as error:
        problem = f"no tenants on cluster {cluster.name}: {error}"
        return {"problem": problem, "refused": False, "tenants": []}

    return {"problem": "", "refused": False, "tenants": orders}


def dismiss(session: Session, *, failed: bool, patient: bool = True) -> bool:
    """Removes what the run created, notes what could not be removed, and returns whether nothing is left. Without
    ``patient``, namespaces on kept clusters terminate in the background, and a later run checks on them.

    Never raises `K8shaError`.
    """
    folder = session.folder
    keep = session.options.keep
    session.staying = keep == "always" or (keep == "failure" and failed)

    settled(session)
    earlier_leftovers = len(session.leftovers)  # they do not count against this teardown
    terminating = False
    with session.progress.during("deleting the clusters of the run"):
        if failed:
            logs.keep(session)
        if not session.staying:
            terminating = _sweep(session, folder, patient=patient)

        _dismiss_clusters(session, folder)
        if session.kept and not session.staying:
            _delete_kept(session)

    return len(session.leftovers) == earlier_leftovers and not terminating


def _delete_kept(session: Session) -> None:
    """Deletes the clusters that were created for ``--k8sha-keep``, and are not kept after all."""
    provisioner = ClusterProvisioner(session.settings, session.registry, session.progress)
    for name in session.kept:
        try:
            provisioner.drop(name)
        except (K8shaError, OSError) as error:
            remedy = commands.command("k8sha down {}", name)
            session.leave(f"cluster {name}", name, error, remedy)


def _sweep(session: Session, folder: RunFolder, *, patient: bool) -> bool:
    """Deletes the run's objects, and returns whether some are still terminating."""
    try:
        parts = folder.path, session.settings, session.registry, session.progress
        swept = sweep(*parts, ways=WAYS, patient=patient)
    except (K8shaError, OSError) as error:
        session.leave("objects of the run", "", error)
        return False

    for text in swept.remains:
        session.leave("objects of the run", "", text)
    return bool(swept.ending)


def settled(session: Session, *, patient: bool = False) -> None:
    """Checks on namespaces that earlier runs left terminating, and reports those that are stuck."""
    try:
        overdue_runs = settle(session.settings, session.registry, session.progress, patient=patient)
    except (K8shaError, OSError) as error:
        session.leave("objects of earlier runs", "", error)
        return

    for overdue_run in overdue_runs:
        for text in overdue_run.remains:
            session.leave(f"objects of run {overdue_run.run}", "", text)


def _dismiss_clusters(session: Session, folder: RunFolder) -> None:
    """Deletes the clusters that the run created, and notes those that could not be deleted."""
    provisioner = ClusterProvisioner(session.settings, session.registry, session.progress)
    for leftover in provisioner.dismiss(folder):
        session.leave(leftover.what, leftover.cluster, leftover.problem, leftover.remedy)

    # After an interruption, some clusters may be complete but missing from fleet.json.
    recorded = (
        json.loads(folder.fleet_file.read_text())["clusters"] if folder.fleet_file.exists() else {}
    )
    for path in sorted((folder.path / "clusters").glob(f"*/{STATE_FILE}")):
        if recorded.get(path.parent.name, {}).get("place"):
            continue
        try:
            state = ClusterState.load(path.parent)
            session.registry.get(state.provider).delete(state)
        except (K8shaError, OSError) as error:
            session.leave("cluster", path.parent.name, error)

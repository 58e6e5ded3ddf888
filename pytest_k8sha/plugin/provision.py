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

from pytest_k8sha.clusters.fleet import Fleet
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState
from pytest_k8sha.clusters.provisioner import LOCK_DEADLINE, ClusterProvisioner
from pytest_k8sha.clusters.recover import settle, sweep
from pytest_k8sha.clusters.spec import FleetSpec, TenantOrder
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
from pytest_k8sha.plugin import logs, teams, twin_checks
from pytest_k8sha.plugin.readiness import Readiness
from pytest_k8sha.plugin.session import PROBE_IMAGE, Session
from pytest_k8sha.suites.undo_handlers import WAYS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.rules.tenancy.models.registry import Models
    from pytest_k8sha.rules.tenancy.tenant import Tenant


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
        with session.progress.during("creating the clusters of the run"):
            if session.checks:
                settled(session, patient=True)  # a check may look at every namespace

            _provide(session, folder)
            opened = _open(session, folder)
            for cluster in opened.values():
                cluster.retries.enabled = cluster.only_read

            _check_reachable(session, opened)
            _set_up(session, opened)
            for cluster in opened.values():
                cluster.retries.enabled = False

        session.provided = True
        if session.options.filtered:
            teams.validate(session, opened)

        _limit(session, opened)
        session.config.hook.pytest_k8sha_fleet(config=session.config, fleet=opened)
        return opened

    opened = _open(session, folder)
    _limit(session, opened)
    return opened


def _join(session: Session, folder: RunFolder) -> Fleet:
    """Opens the clusters of a drill. The first verify step that uses a cluster creates its tenants."""
    opened = _open(session, folder)
    with FileLock(folder.path / "fleet.lock", timeout=LOCK_DEADLINE):
        for name in session.names:
            if Readiness.load(folder, name).problem:
                session.save(Readiness.file(name), asdict(_ready(session, opened, name)))
    return opened


def _provide(session: Session, folder: RunFolder) -> None:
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
    opened = Fleet.open(folder, session.registry)
    limit = session.options.impact
    for cluster in opened.values():
        if limit and not cluster.state.made and cluster.ceiling > limit:
            # On an existing cluster, the impact limit also applies to the set-up.
            cluster.ceiling = cluster.guard.ceiling = limit
    return opened


def _limit(session: Session, opened: Fleet) -> None:
    limit = session.options.impact
    for cluster in opened.values():
        if limit and cluster.ceiling > limit:
            cluster.ceiling = cluster.guard.ceiling = limit


def _check_reachable(session: Session, opened: Fleet) -> None:
    """Records unreachable existing clusters as missing, so that no check waits for them again.

    They share one timeout, which also covers a credential plugin that waits for a login.
    """
    existing = [name for name, cluster in opened.items() if not cluster.state.made]
    jobs = {name: partial(getattr, opened[name], "capabilities") for name in existing}
    results = at_once(jobs, REACH)
    timeout_message = (
        f"no response within {REACH:g} s; its credential plugin may be waiting for a login"
    )
    missing = {
        name: str(answer) for name, answer in results.items() if isinstance(answer, TransportError)
    }
    missing |= {name: timeout_message for name in jobs if name not in results}
    for name, problem in missing.items():
        opened.lose(name, problem)

    if missing:
        entries = {name: entry.as_dict() for name, entry in opened.orders.items()}
        session.save(session.folder.fleet_file.name, {"clusters": entries})


def _set_up(session: Session, opened: Fleet) -> None:
    """Probes each cluster, applies its manifests and creates its declared tenants. Clusters fail independently."""

    def set_up_cluster(name: str) -> None:
        session.save(Readiness.file(name), asdict(_ready(session, opened, name)))

    with ThreadPoolExecutor(max_workers=max(1, len(opened))) as pool:
        for future in [pool.submit(set_up_cluster, name) for name in opened]:
            future.result()

    for name, problem in opened.broken.items():
        facts = {
            **_UNKNOWN,
            "name": name,
            "provider": session.spec.clusters[name].provider,
            "problem": problem,
        }
        session.save(Readiness.file(name), asdict(Readiness(problem=problem, facts=facts)))


def _ready(session: Session, opened: Fleet, name: str) -> Readiness:
    cluster = opened[name]
    order = opened.orders[name]
    ready = Readiness(facts=_facts(session, cluster))
    step = "could not be read"
    try:
        capabilities = cluster.capabilities
        ready.capabilities = asdict(capabilities)
        ready.facts |= {
            "version": capabilities.version,
            "uid": capabilities.uid,
            "members": capabilities.counts.get("members", 0),
            "nodes": capabilities.counts.get("nodes", 0),
            "capabilities": capabilities.as_dict(),
        }
        for image in dict.fromkeys([*order.build, *order.images]):
            step = f"could not load the image {image}"
            session.progress(f"{name}: copying the image {image} to the nodes")
            cluster.load_image(image, order.build.get(image))

        if order.apply:
            step = "could not apply the manifests of `apply`"
            session.progress(f"{name}: applying the manifests of the fleet file")
            _apply(cluster, [Path(p) for p in order.apply])

        for tenant in session.models.prepare(order.tenants):
            step = f"could not set up tenant {tenant.name}"
            session.progress(f"{name}: tenant {tenant.name} of the model {tenant.model}")
            session.models.create(cluster, tenant)
            ready.tenants.append(tenant.model_dump(mode="json"))

        if ready.tenants:
            from pytest_k8sha.rules.tenancy import unmapped

            ready.notes = unmapped.notes(cluster, order.tenants)
            for note in ready.notes:
                session.progress.say(note)

        if session.checks or session.options.filtered:
            teams.discover(session, cluster, order.tenants, ready)
            if twin_checks.is_twin_context(cluster):
                ready.facts[twin_checks.IS_TWIN] = True

        if session.options.whatif:
            from pytest_k8sha.plugin import dependencies

            dependencies.record_declared(session, cluster, ready.facts)
    except K8shaError as error:
        ready.problem = f"cluster {name} {step}: {error}"
        ready.facts["problem"] = ready.problem
    return ready


def _apply(cluster: Cluster, paths: Iterable[Path]) -> None:
    """Applies the fleet file's manifests. If they use the probe image, it is made available on every node."""
    from pytest_k8sha.rules.tenancy.escape_pods import ensure_image
    from pytest_k8sha.rules.tenancy.network.probe_pods import image_of

    image = image_of(cluster)
    objects = manifests.load(paths, {PROBE_IMAGE: image})
    if image in json.dumps(objects, default=str):
        ensure_image(cluster)

    cluster.apply(objects)


def _facts(session: Session, cluster: Cluster) -> dict[str, Any]:
    limit = session.options.impact
    return {
        **_UNKNOWN,
        "name": cluster.name,
        "provider": cluster.state.provider,
        "ceiling": str(cluster.ceiling),
        "impact": str(min(cluster.ceiling, limit) if limit else cluster.ceiling),
        "made": cluster.state.made,
        "context": cluster.state.context,  # for the commands of a fix
        **(
            {"kubeconfig": cluster.state.kubeconfig}
            if cluster.state.kubeconfig and not cluster.state.made
            else {}
        ),
        **cluster.state.details.get("source_facts", {}),
    }


def tenants(session: Session, cluster: Cluster) -> list[Tenant]:
    """Returns the tenants of a cluster. If none is declared, the first process that needs them creates two from the
    good template. For checks on a read-only existing cluster, it discovers them like `k8sha tenants find`.

    Raises `NotEvaluated` if there are none, and `Inconclusive` if the cluster rejects the requests.
    """
    declared = session.readiness(cluster.name).tenants
    if declared:
        return [
            session.models.describe(cluster, TenantOrder.model_validate(data)) for data in declared
        ]

    file = f"tenants-{cluster.name}.json"
    path = session.folder.path / file
    with FileLock(path.with_suffix(".lock"), timeout=LOCK_DEADLINE):
        if not path.exists() and session.finds_tenants(cluster):
            session.save(file, _proposed(session, cluster))
        if not path.exists():
            with session.progress.during(f"{cluster.name}: creating two tenants"):
                session.save(file, _create_default_tenants(session.models, cluster))
        data = json.loads(path.read_text())

    if data["problem"]:
        raise (NotEvaluated if data["refused"] else Inconclusive)(data["problem"])

    return [
        session.models.describe(cluster, TenantOrder.model_validate(order))
        for order in data["tenants"]
    ]


def _proposed(session: Session, cluster: Cluster) -> dict[str, Any]:
    from pytest_k8sha.rules.tenancy import unmapped

    try:
        orders, note = unmapped.proposed(
            cluster, session.readiness(cluster.name).teams.get("platform")
        )
        prepared = [order.model_dump(mode="json") for order in session.models.prepare(orders)]
    except K8shaError as error:
        problem = f"no tenants were found on cluster {cluster.name}: {error}"
        return {"problem": problem, "refused": isinstance(error, NotEvaluated), "tenants": []}

    session.progress.say(note)
    return {"problem": "", "refused": False, "tenants": prepared, "notes": [note]}


def _create_default_tenants(models: Models, cluster: Cluster) -> dict[str, Any]:
    orders = []
    try:
        # API Priority and Fairness objects are cluster-scoped, so they need the impact ceiling disrupt.
        fairness_overlays = (
            [bundled("fixtures", "tenants", "fairness")]
            if cluster.ceiling >= Impact.DISRUPT
            else []
        )
        for prefix in ("acme", "globex"):
            order = models.ordinary(nonce(prefix), fairness_overlays)
            models.create(cluster, order)
            orders.append(order.model_dump(mode="json"))
    except ImpactRefused as error:
        return {
            "problem": f"cannot create tenants on cluster {cluster.name}: {error}",
            "refused": True,
            "tenants": [],
        }
    except K8shaError as error:
        return {
            "problem": f"no tenants on cluster {cluster.name}: {error}",
            "refused": False,
            "tenants": [],
        }

    return {"problem": "", "refused": False, "tenants": orders}


def dismiss(session: Session, *, failed: bool, patient: bool = True) -> bool:
    """Removes what the run created, notes what could not be removed, and returns whether nothing is left. Without
    ``patient``, namespaces on kept clusters terminate in the background, and a later run checks on them.

    Never raises `K8shaError`.
    """
    folder = session.folder
    keep_clusters = session.options.keep == "always" or (
        session.options.keep == "failure" and failed
    )
    session.staying = keep_clusters
    settled(session)
    remaining = len(session.leftovers)
    with session.progress.during("deleting the clusters of the run"):
        if failed:
            logs.keep(session)

        terminating = not keep_clusters and _sweep(session, folder, patient=patient)
        _dismiss_clusters(session, folder)
        if session.kept and not keep_clusters:
            provisioner = ClusterProvisioner(session.settings, session.registry, session.progress)
            for name in session.kept:
                try:
                    provisioner.drop(name)
                except (K8shaError, OSError) as error:
                    session.leave(
                        f"cluster {name}", name, error, commands.command("k8sha down {}", name)
                    )

    return len(session.leftovers) == remaining and not terminating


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

"""A stand-in cluster for the checks of a rebuild, and objects for it."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.core.verdicts.judge import Judge
from tests.unit.addon_clusters import resource

FLUX = {"kustomize.toolkit.fluxcd.io/name": "apps", "kustomize.toolkit.fluxcd.io/namespace": "flux"}
PROBLEM, SUGGESTION = "problem", "suggestion"


def findings(check, *objects, forbidden=""):
    """Runs a check. The login may not list the kinds in ``forbidden``."""
    declared = {obj["metadata"]["name"] for obj in objects if obj["kind"] == "Namespace"}
    used = {obj["metadata"].get("namespace", "default") for obj in objects}
    stored = [*objects, *(resource("Namespace", name) for name in sorted(used - declared))]

    judge = Judge()
    with suppress(NotEvaluated):
        check(_cluster(stored, forbidden), [], judge)
    return judge.findings


def failures(check, *objects, forbidden=""):
    """Returns the object, the code and the rank of each failure."""
    return {
        (str(finding.object), finding.code, SUGGESTION if finding.suggestion else PROBLEM)
        for finding in findings(check, *objects, forbidden=forbidden)
        if finding.is_failed
    }


def _cluster(stored, forbidden):
    def of_kind(group, kind):
        if kind in forbidden.split():
            raise ApiError(403, method="GET", path=kind)
        return [obj for obj in stored if (group_of(obj), obj["kind"]) == (group, kind)]

    def listed(api_version, kind, _namespace=""):
        return of_kind(api_version.rpartition("/")[0], kind)

    def api(api_version, kind):
        def list_pages(*_, each_page=lambda _: None, **__):
            page = listed(api_version, kind)
            each_page(page)
            return page

        return SimpleNamespace(
            list=list_pages, create=lambda *_, **__: pytest.fail("a check wrote")
        )

    names = {(group_of(obj), obj["kind"]) for obj in stored} | {("", "Secret")}
    kinds = [
        Kind(
            group=group,
            version="v1",
            kind=kind,
            plural=plural_of(kind).lower(),
            namespaced=True,
            verbs=frozenset({"list"}),
        )
        for group, kind in sorted(names)
    ]
    client = SimpleNamespace(
        discovery=SimpleNamespace(preferred=kinds, unavailable={}),
        guard=SimpleNamespace(cluster="east", run=None),
        resource=api,
        get=lambda _: {"gitVersion": "v1.34.0"},
    )
    snapshot = SimpleNamespace(
        list=listed, current=listed, of_kind=of_kind, derived=lambda _, compute, **__: compute()
    )
    lists = Snapshot(client)
    vars(snapshot).update(client=client, cached=lists.cached, once=lists.once, summaries={})
    vars(snapshot).update(compressed=lists.compressed, compressed_of_kind=of_kind)
    state = SimpleNamespace(provider="context")
    return SimpleNamespace(
        client=client,
        snapshot=snapshot,
        kinds=kinds,
        resource=api,
        state=state,
        ceiling=Impact.OBSERVE,
    )


def workload(path, kind="StatefulSet", labels=None, **container):
    """Returns a workload with its pod, and its Service on port 3000."""
    name = path.partition("/")[2]
    own = {"app": name}
    spec = {"containers": [{"name": name, "image": f"{name}:1", **container}]}
    template = {"metadata": {"labels": own}, "spec": spec}
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": path, "controller": True}
    pod = resource("Pod", f"{path}-0", spec, labels=own, ownerReferences=[owner])
    return [
        resource(
            f"{kind}.apps",
            path,
            {"selector": {"matchLabels": own}, "template": template},
            labels=labels or {},
            uid=path,
        ),
        pod | {"status": {"phase": "Running", "podIP": "10.1.0.1"}},
        resource("Service", path, {"selector": own, "ports": [{"port": 3000}]}),
    ]


def velero(version="v1.18.1", name="velero", location=None, completed="", **template):
    """Returns a server with a node agent, a daily Schedule and its last Backup."""
    completed = completed or f"{clock.wall():%Y-%m-%dT%H:%M:%SZ}"
    image = f"velero/velero:{version}"
    backup = resource(
        "Backup.velero.io",
        "velero/nightly-1",
        template,
        labels={"velero.io/schedule-name": "nightly"},
        creationTimestamp=completed,
    )
    return [
        *workload(f"velero/{name}", "Deployment", FLUX, image=image),
        *workload("velero/node-agent", "DaemonSet", FLUX, image=image),
        resource(
            "BackupStorageLocation.velero.io",
            "velero/default",
            {"provider": "aws", **(location or {})},
        ),
        resource(
            "Schedule.velero.io",
            "velero/nightly",
            {"schedule": "0 2 * * *", "template": template},
            creationTimestamp=completed,
        ),
        backup | {"status": {"phase": "Completed", "startTimestamp": completed}},
    ]

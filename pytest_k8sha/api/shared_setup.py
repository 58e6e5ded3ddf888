"""`Cluster.once`: a set-up that runs once per run, whatever the number of xdist workers."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import cache, partial
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from filelock import FileLock, Timeout

from pytest_k8sha.clusters.cluster import SETUP_DEADLINE
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, Inconclusive, UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def run_once[T](
    cluster: ConnectedCluster, fleet: Sequence[ConnectedCluster], name: str, setup: Callable[[], T]
) -> T:
    """Returns the stored result of a set-up. The first process to get here calls ``setup``."""
    digest = sha256(name.encode()).hexdigest()
    path = cluster.private / f"once-{cluster.name}-{digest[:16]}.json"
    try:
        with FileLock(path.with_suffix(".lock"), timeout=SETUP_DEADLINE):
            if not path.exists():
                # The empty object stays if the set-up fails, so that it is not run again.
                files.write(path, "{}")
                files.write(path, _set_up(fleet, name, setup))
            stored = json.loads(path.read_text())
    except Timeout:
        raise EnvironmentFailure(
            f"another worker has been setting up {name} for {SETUP_DEADLINE:.0f} s"
        ) from None

    if not stored:
        raise Inconclusive(
            f"the set-up of {name} failed earlier in this run", remedy="see the first error"
        )

    result: T = stored["result"]
    return result


def _set_up(clusters: Sequence[ConnectedCluster], name: str, setup: Callable[[], Any]) -> str:
    """Calls ``setup`` with a shared namespace as the default of all clusters, and returns its result as JSON."""
    outer = {each: each.test_namespace for each in clusters}
    for each in clusters:
        each.test_namespace = cache(partial(_shared_namespace, each, name))

    try:
        result = setup()
    finally:
        for each, test_namespace in outer.items():
            each.test_namespace = test_namespace

    try:
        return json.dumps({"result": result})
    except TypeError as error:
        raise UsageError(f"the result of {name} cannot be sent to other workers: {error}") from None


def _shared_namespace(cluster: ConnectedCluster, setup_name: str) -> str:
    """Creates the namespace of a call of `once`. Each worker derives the same name, for each cluster."""
    digest = sha256(f"{cluster.guard.run.id}/{setup_name}".encode()).hexdigest()
    name = f"k8sha-shared-{digest[:10]}"

    # The same set-up of another cluster may have used this one too.
    with ApiError.suppress(409):
        cluster.create_namespace(name=name)
    return name

"""Checks the configuration of the HAProxy workloads of a cluster. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.proxy_configuration import judge_files
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.extension import Cause, check
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.systems.haproxy.text_formats import FORMAT

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge


@check(
    "AVL-HAP-001",
    "Each haproxy.cfg in a ConfigMap is valid, and checks the health of the API servers that it lists",
    severity="high",
    impact="observe",
    why="HAProxy reads its file again only when it restarts, and a missing health check shows only in an outage.",
    remedy="Correct the file as the finding describes, and test it with `haproxy -c` before you restart the pods.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "haproxy-misconfigured",
            "loss",
            "{object} {has|have} a mistake in the configuration of HAProxy",
        )
    ],
    reads=permissions.WORKLOADS,
)
def check_configuration(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check applies the linter's rules to the file of a HAProxy that runs in a Deployment,
    DaemonSet or StatefulSet. It fails on errors, on a single API server, and on a health check of
    the port alone.

    An empty file is inconclusive. A file that is a template, and a ConfigMap that does not exist,
    are listed as skipped.
    """
    judge_files(cluster, namespaces, judge, FORMAT, warnings={"one-server", "port-check-only"})


CHECKS = [check_configuration]

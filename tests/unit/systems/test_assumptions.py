"""What the product assumes of other systems is in `assumptions.yaml`, and the product has the same values."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.checks.availability.workloads.pod_specs import container_shutdown
from pytest_k8sha.experiments.faults.chaos_mesh import install
from pytest_k8sha.experiments.probes.cluster_health import control_plane, managed_control_plane
from pytest_k8sha.models.routes import ingress_classes
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.namespaces import is_system
from pytest_k8sha.systems.csi_snapshots import snapshots
from pytest_k8sha.systems.ingress_nginx import ingress_controllers as ingress_nginx
from pytest_k8sha.systems.longhorn import recurring_jobs as longhorn_jobs
from pytest_k8sha.systems.postgres import database as postgres
from pytest_k8sha.systems.submariner import internal_imports
from pytest_k8sha.systems.traefik import ingress_controllers as traefik
from pytest_k8sha.systems.velero import template, volume_methods

PACKAGE = Path(__file__).parents[3] / "pytest_k8sha"
SYSTEMS = systems.every()

DOMAIN = re.compile(r"(?<![\w./@-])(?:[a-z0-9-]+\.)+(?:io|com|org|dev|sh|net)(?![\w.-])")
"""An API group, or the domain of a label, in the texts of a module."""

KUBERNETES = re.compile(r"(^|\.)(k8s|kubernetes)\.io$")
OWN = re.compile(r"(^|\.)(k8sha\.dev|example\.com|kwok\.x-k8s\.io|kind\.x-k8s\.io)$")
"""The project's own, examples, and what its own clusters are made of."""

HOSTS = {
    "docker.io",
    "index.docker.io",
    "ghcr.io",
    "quay.io",
    "go.etcd.io",
    "yaml.org",
    "hooks.slack.com",
    "oapi.dingtalk.com",
    "qyapi.weixin.qq.com",
}
"""Addresses of programs, images and webhooks."""

FILES = {"apply.sh", "docker-entrypoint.sh", *(path.name for path in PACKAGE.rglob("*.sh"))}
"""File names that look like a domain."""

NAMES_ALONE = {
    "clusters/verbs/partial_objects.py",
    "experiments/backups/isolation/kinds.py",
    "results/formats/openreports.py",
    "core/catalogue/permissions.py",
    "lint/manifest_set.py",
    "lint/sources/skipped.py",
    "checks/tenancy/takeover/volume_storage.py",
    "systems/gateway_api/served_gateways.py",
    "systems/velero/readiness.py",
    "whatif/standby/other_objects.py",
}
"""They list kinds that a trial restore or a comparison leaves out, that a role covers, and that make other objects, or
they handle a file format, list the annotations that a trial restore keeps, or recognize the name of a controller,
provisioner or CSI driver in an object of Kubernetes; none reads such objects from a cluster."""


def texts(path: Path) -> Iterator[str]:
    """The text constants of a module, without those that document it."""
    tree = ast.parse(path.read_text())
    documentation = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if (
            isinstance(node, ast.Constant)
            and isinstance(node.value, str)
            and id(node) not in documentation
        ):
            yield node.value


def test_each_foreign_group_has_its_file() -> None:
    """A module that reads objects or labels of another system finds in a file what it may assume of them."""
    known = {group for system in SYSTEMS.values() for group in system.groups}
    missing = []
    for path in sorted(PACKAGE.rglob("*.py")):
        module = str(path.relative_to(PACKAGE))
        if (
            path.match("systems/*/__init__.py")
            or module in NAMES_ALONE
            or "_data" in path.parts
            or not DOMAIN.search(path.read_text())
        ):
            continue
        for domain in (
            {domain for text in texts(path) for domain in DOMAIN.findall(text)} - HOSTS - FILES
        ):
            if KUBERNETES.search(domain) or OWN.search(domain):
                continue
            if not any(domain == group or domain.endswith(f".{group}") for group in known):
                missing.append(f"{module} reads {domain}")
    assert not missing, "\n".join(["describe these systems in assumptions.yaml:", *missing])


FAMILIES = {family.name: family for family in postgres.POSTGRES_FAMILIES}
DRAIN_COMMANDS = {
    program: command for command, program in container_shutdown.drain_commands().items()
}
SERVICES = {service.name: service for service in managed_control_plane.MANAGED_SERVICES}


@pytest.mark.parametrize(
    ("system", "assumption", "value"),
    [
        ("chaos-mesh", "open_namespace", install.ALLOWED),
        ("csi-snapshots", "default_class", snapshots.DEFAULT_CLASS),
        ("velero", "left_out", template.LEFT_OUT),
        ("velero", "file_backup", [volume_methods.OPT_IN, volume_methods.OPT_OUT]),
        ("velero", "snapshot_class", volume_methods.SNAPSHOT_CLASS),
        ("longhorn", "job_label", longhorn_jobs.JOB),
        ("longhorn", "group_label", longhorn_jobs.GROUP),
        ("longhorn", "tasks_that_save", longhorn_jobs.BACKUP_TASKS),
        ("longhorn", "while_detached", longhorn_jobs.WHILE_DETACHED),
        ("patroni", "application", FAMILIES["Patroni"].marks),
        ("patroni", "cluster", FAMILIES["Patroni"].group),
        ("patroni", "citus_group", postgres.CITUS),
        ("cloudnativepg", "instance", FAMILIES["CloudNativePG"].marks),
        ("cloudnativepg", "cluster", FAMILIES["CloudNativePG"].group),
        ("cloudnativepg", "container", FAMILIES["CloudNativePG"].container),
        ("zalando-postgres", "application", FAMILIES["Zalando's operator"].marks),
        ("zalando-postgres", "cluster", FAMILIES["Zalando's operator"].group),
        ("submariner", "source_namespace", internal_imports.SOURCE[0]),
        ("ingress-nginx", "controller", ingress_nginx.CLASS_BY_DEFAULT),
        ("ingress-nginx", "drains", DRAIN_COMMANDS["ingress-nginx"]),
        ("traefik", "controller", traefik.TRAEFIK),
        ("eks", "node_group", SERVICES["EKS"].label),
        ("eks", "version", SERVICES["EKS"].version),
        ("eks", "api_servers", str(SERVICES["EKS"].api_servers)),
        ("gke", "node_pool", SERVICES["GKE"].label),
        ("gke", "version", SERVICES["GKE"].version),
        ("aks", "node_pool", SERVICES["AKS"].label),
        ("openshift", "lease", control_plane.OPENSHIFT),
    ],
)
def test_the_product_has_what_its_files_say(system: str, assumption: str, value: Any) -> None:
    """A change of the one needs a look at the other, and at the source that the file names."""
    assert set(SYSTEMS[system].each(assumption)) == (
        {value} if isinstance(value, str) else set(value)
    )


@pytest.mark.parametrize(
    "system", ["haproxy-ingress", "ingress-nginx", "kong", "nginx-ingress", "traefik"]
)
def test_ingress_controllers_are_found_by_their_files(system: str) -> None:
    """The Service of a chart has the labels of its file, and a class the controller."""
    controller = SYSTEMS[system]["controller"]
    (labels,) = (
        known.service_labels
        for known in ingress_classes.INGRESS_CONTROLLERS
        if known.controller == controller
    )
    if "chart" in SYSTEMS[system].assumed:
        assert labels == f"app.kubernetes.io/name={SYSTEMS[system]['chart']}"


def test_namespaces_of_a_provider_are_its_own_matter() -> None:
    """OpenShift refuses its users a project whose name begins so, and the clouds restore what is in theirs. One that is
    chosen is judged, and so is one of a user with a similar name."""
    spaces = [
        space
        for name in ("openshift", "gke", "aks")
        for assumption in SYSTEMS[name].assumed
        if assumption.endswith("namespaces")
        for space in SYSTEMS[name].each(assumption)
    ]
    for space in spaces:
        name = f"{space}monitoring" if space.endswith("-") else space
        assert not is_judged(name, ())
        assert is_judged(name, [name])
        assert is_system(name)
    for name in ("shop", "gke-tools", "aks-apps", "openshift", "kube-prometheus", "velero"):
        assert is_judged(name, ())


def test_files_name_their_sources() -> None:
    """Each value has a file of the source, or a page; a system with versions has a repository."""
    for name, system in SYSTEMS.items():
        assert (system.source.startswith("https://github.com/")) is bool(system.versions), name
        assert all(
            assumption.at or not system.versions for assumption in system.assumed.values()
        ), name


def test_behaviour_names_the_version_that_ran() -> None:
    assert [
        name for name, system in SYSTEMS.items() if "behaviour" in system.levels and not system.ran
    ] == []

"""``k8sha backup`` and ``k8sha restore``: creates and restores backups of manifests."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.experiments.backups.manifests.backup import Backup


@click.group("backup", cls=options.Group)
def backup() -> None:
    """Create backups."""


@backup.command("manifests")
@click.argument("cluster", metavar="CLUSTER")
@click.option("--out", required=True, type=options.FOLDER, help="An empty folder.")
@options.as_json
def backup_manifests(cluster: str, *, out: Path, as_json: bool) -> None:
    """Write every object of CLUSTER into a folder, without changing the cluster.

    CLUSTER is the name of a cluster that `k8sha up` keeps, or context:NAME. Objects that every cluster generates are
    omitted; metadata.json has the counts. Only you can read the folder, because it holds every Secret.
    """
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.experiments.backups.manifests import backup as backups

    with _opened(cluster, Impact.OBSERVE) as opened, console.working(f"reading {cluster}"):
        written = backups.make(opened, out)

    if as_json:
        console.dump({"folder": str(out), **written.about})
    else:
        console.table(["kind", "objects"], sorted(written.about["counts"].items()))
        console.say(f"{len(written.objects)} objects in {out}")


@click.group("restore", cls=options.Group)
def restore() -> None:
    """Restore backups into clusters that k8sha created."""


@restore.command("manifests")
@click.argument("path", type=click.Path(path_type=Path, exists=True, allow_dash=True))
@click.option(
    "--into", "into", required=True, metavar="CLUSTER", help="A cluster that `k8sha up` keeps."
)
@click.option("--overwrite", is_flag=True, help="Overwrite objects that exist already.")
@options.repeatable(
    "--allow-kind",
    "allow_kinds",
    metavar="KIND",
    help="On kind, also restore this kind, although it may have outside effects.",
)
@click.option(
    "--no-isolation", is_flag=True, help="On kind, let the restored pods connect to your network."
)
@options.as_json
def restore_manifests(
    path: Path,
    *,
    into: str,
    overwrite: bool,
    allow_kinds: tuple[str, ...],
    no_isolation: bool,
    as_json: bool,
) -> None:
    """Apply the backup at PATH, compare every object, and wait until the applications are back. PATH is a folder, a
    tar or zip archive, or one YAML or JSON file; - is the standard input.

    A local cluster is sealed first, so that it calls no webhook of the backup. On kind, the restored pods really run.
    So it gets only the kinds that are known to have no outside effect, and the pods reach only each other and DNS.

    Exit code 1 when an object is missing, different or unknown afterwards, a claim is not bound, a workload lacks pods,
    or a Service has no endpoint.
    """
    from pytest_k8sha.core.model import Impact, Verdict
    from pytest_k8sha.core.safety.redact import Redactor
    from pytest_k8sha.experiments.backups.manifests import backup as backups
    from pytest_k8sha.experiments.backups.manifests import completeness
    from pytest_k8sha.experiments.backups.manifests.restore import ManifestRestore
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.driver import Restore
    from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions

    backup = backups.read(path)
    with (
        _opened(into, Impact.DISRUPT) as cluster,
        console.working(f"restoring into {into}") as progress,
    ):
        for name in _add_namespaces(backup, cluster):
            progress(f"creating namespace {name}, which is neither in the backup nor in {into}")
        method = ManifestRestore(backup, cluster, overwrite=overwrite)
        exemptions = Exemptions(allow_kinds, isolated=not no_isolation)
        result = Restore(method, Destination(cluster), exemptions).run()

    counts = {str(class_): result.comparison.counts[class_] for class_ in completeness.Class}
    failures: dict[str, str] = {}
    notes = {str(key): f"changed: {note}" for key, note in method.adapted.notes.items()}
    _add_findings(result.findings(), failures, notes)
    outcome = [*result.left_out, *result.outcome]
    verdicts = {str(each): sum(f.verdict is each for f in outcome) for each in Verdict}

    # The reasons are redacted, because the output may end up in a CI log.
    failures = {name: Redactor().text(reason) for name, reason in failures.items()}
    notes = {name: Redactor().text(note) for name, note in notes.items()}
    if as_json:
        summary = {"applied": method.applied.count, "counts": counts, "outcome": verdicts}
        console.dump({**summary, "failures": failures, "notes": notes})
    else:
        console.table(["class", "objects"], counts.items())
        if outcome:
            console.table(["outcome", "claims, workloads, Services and routes"], verdicts.items())
        for name, reason in (*notes.items(), *failures.items()):
            console.say(f"{name}: {reason}")

    sys.exit(1 if failures else 0)


def _add_findings(
    findings: Iterable[Finding], failures: dict[str, str], notes: dict[str, str]
) -> None:
    """Adds each finding that has not passed to the text of its subject. One that was not evaluated is a note."""
    for finding in findings:
        if finding.is_passed:
            continue

        texts = failures if finding.is_failed or finding.is_inconclusive else notes
        parts = [texts.get(finding.subject), f"{finding.verdict}: {finding.seen}", finding.remedy]
        texts[finding.subject] = "; ".join(filter(None, parts))


def _add_namespaces(backup: Backup, cluster: Cluster) -> list[str]:
    """Adds the namespaces that the backup's objects need and that neither it nor the cluster has.
    ``kubectl get -n shop`` exports the objects in a namespace, but not the namespace itself."""
    from pytest_k8sha.core.kubernetes.object_keys import Key

    added = []
    for name in sorted({key.namespace for key in backup.objects} - {""}):
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
        key = Key.of(namespace)
        if key not in backup.objects and cluster.resource("v1", "Namespace").find(name) is None:
            backup.objects[key] = namespace
            added.append(name)
    return added


@contextmanager
def _opened(name: str, ceiling: Impact) -> Iterator[Cluster]:
    """Opens a kept cluster, or a context read-only. Raises `UsageError` for any other name."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.core.model import Impact

    kind, _, context = name.partition(":")
    if kind == "context" and context:
        if ceiling > Impact.OBSERVE:
            raise UsageError("cannot restore into a cluster that k8sha did not create", value=name)
        state = ClusterState(context, "context", "", "", context)
    else:
        kept = existing_clusters.provisioner().kept()
        if name not in kept:
            allowed = [*kept, "context:NAME"] if ceiling is Impact.OBSERVE else [*kept]
            remedy = "create one with `k8sha up --cluster NAME=local`"
            raise UsageError(
                "no kept cluster has this name", value=name, allowed=allowed, remedy=remedy
            )
        state = kept[name]

    with existing_clusters.opened({name: state}, ceiling) as clusters:
        yield clusters[name]

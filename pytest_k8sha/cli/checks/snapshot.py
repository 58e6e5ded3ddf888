"""``k8sha snapshot``: saves a cluster to a file, from which a copy can be created."""

from __future__ import annotations

import os
from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError

_EPILOG = """
Format version 1 is JSON Lines in UTF-8, with file mode 0600. The first line has `format`, `formatVersion`,
`source`, `version`, `taken`, `unread`, `notes`, and `resources`, which counts the objects of each resource.
It can also have `dependencies`, the dependency map from before the redaction, and `usage`: one sample of the
pods and nodes, etcd's size, the address ranges and, with prometheus=URL, the daily peaks. The objects follow,
one on each line, sorted by resource.

A file can have at most 1 GiB, 1,000,000 objects and 16 MiB per line. It is validated and redacted again when
it is loaded.

A resource is left out and named if you may not list it, or if its aggregated API or conversion webhook is
down. If the API server fails or rejects the login, no file is written, and the exit code is 3.
"""


@click.command("snapshot", cls=options.Command, epilog=_EPILOG)
@click.option(
    "--cluster",
    required=True,
    multiple=True,
    metavar="NAME=context:CONTEXT",
    help="The cluster to read.",
)
@click.argument("file", type=options.FILE)
def snapshot(*, cluster: tuple[str, ...], file: Path) -> None:
    """Save the objects of a cluster to FILE, without secret values. The cluster is only read.

    Use the file with `k8sha whatif --snapshot FILE` or `--cluster NAME=twin,snapshot=FILE`. Only you can read it: it
    contains names, labels, images, addresses and permissions.
    """
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.providers.twin import gaps, reader, snapshot_file
    from pytest_k8sha.clusters.spec import from_options

    if len(cluster) > 1:
        raise UsageError(
            "a snapshot holds one cluster", remedy="run the command once for each cluster"
        )

    ((name, order),) = from_options(cluster, Registry()).clusters.items()
    _check_destination(file)
    with console.working(f"reading {name}"), existing_clusters.find(name, order) as source:
        if source is None:
            raise UsageError(
                "no kept cluster has this name", value=name, remedy=f"use {name}=context:CONTEXT"
            )
        source.retries.enabled = True
        content = reader.read(source.snapshot, name, with_map=True)

    try:
        snapshot_file.save(content, file)
    except OSError as error:
        raise EnvironmentFailure(
            f"the snapshot cannot be written ({error.strerror})", value=str(file)
        ) from error

    count = sum(map(len, content.objects.values()))
    console.say(
        f"Saved {count} objects to {file} (nodes: {len(content['nodes'])}, pods: {len(content['pods'])})."
    )
    console.say_all(gaps.gaps(content))


def _check_destination(file: Path) -> None:
    """Raises `UsageError` if the file cannot be written, or exists and is neither empty nor a snapshot."""
    from pytest_k8sha.clusters.providers.twin import snapshot_file

    if not (file.parent.is_dir() and os.access(file.parent, os.W_OK)):
        raise UsageError("the folder does not exist or is not writable", value=str(file.parent))
    if file.exists() and (file.stat().st_size or not file.is_file()):
        try:
            snapshot_file.check_header(file)
        except UsageError as error:
            remedy = "choose another name, or delete the file"
            raise UsageError(
                "the file exists and is not a snapshot", value=str(file), remedy=remedy
            ) from error

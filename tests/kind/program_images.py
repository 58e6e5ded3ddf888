"""Builds an image from the programs of another project."""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path

from pytest_k8sha.clusters.providers.kind.engine import Engine


def debian(engine: Engine) -> str:
    return (
        "rig/bookworm:latest" if engine.has_image("rig/bookworm:latest") else "debian:bookworm-slim"
    )


def build(
    engine: Engine, folder: Path, repository: str, dockerfile: str, files: Mapping[str, Path | str]
) -> str:
    """Returns the name of the image, and builds it if its content has changed. ``files`` are files, folders or texts,
    by their path in the build context."""
    stamps = {
        path: file if isinstance(file, str) else file.stat().st_mtime_ns
        for path, file in files.items()
    }
    digest = hashlib.sha256(repr([dockerfile, stamps]).encode()).hexdigest()
    # The tag is never a number.
    name, context = f"localhost/k8sha/{repository}:v{digest[:10]}", folder / "context"
    if engine.has_image(name):
        return name
    try:
        for path, file in {**files, "Dockerfile": dockerfile}.items():
            (target := context / path).parent.mkdir(parents=True, exist_ok=True)
            if isinstance(file, str):
                target.write_text(file)
            else:
                (shutil.copytree if file.is_dir() else shutil.copy)(file, target)
        engine.run("build", "--network=host", "-t", name, str(context), timeout=900)
    finally:
        shutil.rmtree(context, ignore_errors=True)
    return name

"""Image references as a node's container runtime resolves them."""

from __future__ import annotations


def full_name(image: str) -> str:
    """The name under which containerd keeps an image: with registry, with repository, with tag or digest
    (https://github.com/distribution/reference)."""
    first, slash, rest = image.partition("/")
    is_host = slash and ("." in first or ":" in first or first == "localhost")
    if not is_host:
        image = f"docker.io/{image if slash else f'library/{image}'}"
    elif first == "index.docker.io":
        image = f"docker.io/{rest}"

    if "@" in image:  # the digest is what counts, whatever the tag says
        path, _, digest = image.partition("@")
        head, slash, last = path.rpartition("/")
        return f"{head}{slash}{last.partition(':')[0]}@{digest}"
    if ":" in image.rpartition("/")[2]:
        return image
    return f"{image}:latest"

"""The parts of an image name."""

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.kubernetes.image_names import full_name, program_of, split_image
from pytest_k8sha.models.diagnosis import runs


@pytest.mark.parametrize(
    ("image", "parts", "is_latest"),
    [
        ("nginx", ("nginx", "", ""), True),
        ("nginx:latest", ("nginx", "latest", ""), True),
        ("registry:5000/nginx", ("registry:5000/nginx", "", ""), True),
        ("registry:5000/nginx:1", ("registry:5000/nginx", "1", ""), False),
        ("nginx@sha256:ab", ("nginx", "", "sha256:ab"), False),
        ("nginx:latest@sha256:ab", ("nginx", "latest", "sha256:ab"), False),
    ],
)
def test_the_parts_of_an_image(image: str, parts: tuple[str, ...], is_latest: bool) -> None:
    """The port of a registry is no tag, and a digest pins any tag."""
    assert split_image(image) == parts
    assert split_image(image).is_latest is is_latest


@pytest.mark.parametrize(
    ("image", "expected"),
    [
        ("redis", "docker.io/library/redis:latest"),
        ("docker.io/redis:7", "docker.io/library/redis:7"),
        ("index.docker.io/redis:7", "docker.io/library/redis:7"),
        ("shop/web:1@sha256:ab", "docker.io/shop/web@sha256:ab"),
        ("localhost/web:1", "localhost/web:1"),
        ("Registry/web:1", "Registry/web:1"),
    ],
)
def test_the_full_name_of_an_image(image: str, expected: str) -> None:
    """Only Docker Hub has library/, whether or not the name has its host."""
    assert full_name(image) == expected


@pytest.mark.parametrize(("image", "program"), [("mirror:5000/hub/redis:7", "redis"), (None, "")])
def test_the_program_is_the_last_part_of_the_path(image: str | None, program: str) -> None:
    """A template can leave the image to an injector."""
    assert program_of({"image": image}) == program


def test_a_job_with_a_new_tag_and_digest_repeats_the_same_task() -> None:
    """Its success then replaces the failure of the first attempt."""
    state: Any = SimpleNamespace(owner_reference=lambda _: None)
    series = set()
    for image in ("migrate:1@sha256:aa", "migrate:2@sha256:bb"):
        template = {"spec": {"containers": [{"name": "main", "image": image}]}}
        job = {"metadata": {"namespace": "shop"}, "spec": {"template": template}}
        series.add(runs._series_of(state, job))

    assert len(series) == 1


@pytest.mark.parametrize(
    ("image", "expected"),
    [("example/haproxy-alpine:3", True), ("mirror:haproxy-3.0", True), ("haproxy/exporter", False)],
)
def test_a_program_is_recognized_in_the_base_name_or_the_tag(image, expected):
    assert split_image(image).mentions("haproxy") is expected

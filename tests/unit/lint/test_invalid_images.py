"""LNT-111 reports the image names for which the kubelet reports InvalidImageName."""

from __future__ import annotations

import pytest

from tests.unit.lint.test_admission import found, web

INVALID = [
    "ghcr.io/Acme/web:1",
    "https://ghcr.io/acme/web:1",
    "ghcr.io//web:1",
    "web:1:2",
    "web:1.0+build",
    "acme/web:feature/login",
    "web@sha256:abc123",
    "acme/web:sha256:abc123",
]
VALID = f"""web web:V1_a Registry.example:5000/a__b/c--d.e:1 [::1]:5000/web my_host.example/web:1
    web:1@sha256:{"a" * 64}""".split()
PLACEHOLDERS = [
    "${IMAGE}",
    "acme/web:$(TAG)",
    "ko://example.com/Acme/web",
    "IMAGE_TAG",
    "webImage",
    "webImage:latest",
    "gcr.io/PROJECT_ID/web:1",
    "<registry>/web:1",
    "acme/__image__:1",
    "acme/web:@version@",
    "web@sha256:DIGEST",
    "web@sha256:...",
    "example.com/Acme/web",
    "acme/web:",
    ":1",
    "/web:1",
]


@pytest.mark.parametrize("image", INVALID)
def test_an_invalid_image_name_is_a_warning(image: str) -> None:
    """It is no error, because a deployment tool may still replace the name."""
    assert found("kubelet-rejects", [web(image=image)]) == ["warning kubelet-rejects:image:web"]


@pytest.mark.parametrize("image", [*VALID, *PLACEHOLDERS])
def test_valid_names_and_placeholders_are_accepted(image: str) -> None:
    """An empty part is a placeholder too: a chart renders it for a value that is set at installation."""
    assert found("kubelet-rejects", [web(image=image)]) == []

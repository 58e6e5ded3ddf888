"""Asks registries whether images still exist (https://github.com/opencontainers/distribution-spec)."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlencode, urlsplit

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.image_names import (
    DOCKER_HUB,
    ImageName,
    canonical_registry,
    split_image,
)
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import parallel_map

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.restarts.next_pods import NextPod

TIMEOUT = 10.0
TOTAL_TIMEOUT = 240.0

# [HOST/]REPOSITORY[:TAG][@DIGEST], such as registry.example.com:5000/shop/web:1.2. Only such a name is safe in a URL.
_IMAGE = re.compile(
    r"(?:(localhost|[\w-]+(?:\.[\w-]+)+|[\w.-]+:\d+)/)?([a-z0-9][\w.-]*(?:/[a-z0-9][\w.-]*)*)"
    r"(?::(\w[\w.-]*))?(?:@(\w+:[0-9a-f]+))?",
    re.ASCII,
)
_LOOPBACK = re.compile(r"(localhost|127(\.\d+){3})(:\d+)?")
_ACCEPT = (
    "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, "
    "application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json"
)


def parse(name: str) -> ImageName | None:
    """Splits the name of an image as a container runtime does; None if it is invalid."""
    return split_image(name) if _IMAGE.fullmatch(name) else None


def read_credentials(path: Path) -> dict[str, str]:
    """The ``auth`` entries of a Docker configuration file, by registry."""
    try:
        entries = json.loads(path.read_bytes())["auths"].items()
        return {
            canonical_registry(key.split("://")[-1].split("/")[0]): e["auth"]
            for key, e in entries
            if e.get("auth")
        }
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        raise Inconclusive(
            f"cannot read `auths` from {path}; create the file with `podman login --authfile`"
        ) from None


def _pulled_images(pod: NextPod) -> list[str]:
    pulling = [c for c in all_containers(pod.spec) if c.get("imagePullPolicy") != "Never"]
    return sorted({container.get("image", "") for container in pulling})


class Registries:
    """Asks registries for the manifests of images.

    Contacts only the allowed hosts, and follows no redirect. ``all`` excludes loopback, which means the node.
    """

    def __init__(self, allowed: Collection[str], credentials: Mapping[str, str]) -> None:
        self._allowed = set(map(canonical_registry, allowed))
        self._credentials = credentials
        self._unavailable: dict[str, str] = {}
        self._deadline = clock.Deadline(TOTAL_TIMEOUT)

    def results(self, pods: Sequence[NextPod]) -> Iterator[Finding]:
        """Yields a result for each image of each workload. Each image is requested once."""
        uses = []
        for pod in pods:
            uses += [(pod, name, parse(name)) for name in _pulled_images(pod)]

        images = sorted({image for _, _, image in uses if image and self._allows(image.registry)})
        answers = dict(zip(images, parallel_map(self._answer, images, workers=4), strict=True))

        for pod, name, image in uses:
            if image is None:
                yield pod.skipped(f"cannot parse the image name {name}")
            elif image not in answers:
                yield pod.skipped(f"--check-registry does not include {image.registry}")
            elif answers[image] is True:
                yield pod.passed(f"image {name} exists")
            elif answers[image] is False:
                text = f"the registry no longer has image {name}, so a node that must pull it cannot start the pod"
                code = f"missing-image:{name}"
                yield pod.failed(code, text, "push the image again", "use an image that exists")
            else:
                yield pod.unknown(f"it is unknown whether image {name} exists: {answers[image]}")

    def _allows(self, host: str) -> bool:
        return host in self._allowed or ("all" in self._allowed and not _LOOPBACK.fullmatch(host))

    def _answer(self, image: ImageName) -> bool | str:
        """Whether the image exists, or why that is unknown."""
        if self._deadline.passed:
            return f"the registries took more than {TOTAL_TIMEOUT:g} s"

        try:
            return self._unavailable.get(image.registry) or self._exists(image)
        except Inconclusive as error:
            return str(error)
        except OSError as error:
            return self._unavailable.setdefault(
                image.registry, f"the request failed ({type(error).__name__})"
            )
        except ValueError, LookupError, TypeError, AttributeError:
            # The message could contain a token.
            return "the registry's response is malformed"

    def _exists(self, image: ImageName) -> bool:
        host = f"registry-1.{DOCKER_HUB}" if image.registry == DOCKER_HUB else image.registry
        url = f"{_scheme(host)}://{host}/v2/{image.path}/manifests/{image.reference}"
        headers = {"Accept": _ACCEPT}
        reply = _send("HEAD", url, headers)
        if reply.status == 401:
            headers |= self._authorize(image, reply.headers.get("www-authenticate", ""))
            reply = _send("HEAD", url, headers)
        # Only the body distinguishes a missing image from a proxy or a hidden repository.
        if reply.status == 404:
            reply = _send("GET", url, headers)
        if reply.status == 404:
            codes = {error["code"] for error in json.loads(reply.body)["errors"]}
            # Without a login, NAME_UNKNOWN may also mean a private repository.
            logged_in = image.registry in self._credentials and "Authorization" in headers
            if codes & {"MANIFEST_UNKNOWN", "NOT_FOUND"} or (logged_in and "NAME_UNKNOWN" in codes):
                return False

        self._require_success(image, reply)
        media_type = reply.headers.get("content-type", "")
        if "docker-content-digest" not in reply.headers and "application/vnd." not in media_type:
            raise Inconclusive("the response is not a manifest")
        return True

    def _authorize(self, image: ImageName, challenge: str) -> dict[str, str]:
        """Returns the header that answers a ``WWW-Authenticate`` challenge. For ``Bearer``, it requests a token."""
        login = self._credentials.get(image.registry)
        basic = {"Authorization": f"Basic {login}"} if login else {}
        if not challenge.lower().startswith("bearer "):
            return basic

        fields = dict(re.findall(r'(\w+)="([^"]*)"', challenge))
        realm = urlsplit(fields["realm"])
        host = realm.netloc.rpartition("@")[2]
        # The registry chooses this host, which would get the user's credentials.
        if not (self._allows(host) or (image.registry, host) == (DOCKER_HUB, f"auth.{DOCKER_HUB}")):
            option = commands.command("--check-registry {}", host)
            raise Inconclusive(f"its token service is on another host; allow it with {option}")

        query = urlencode(
            {"service": fields.get("service", ""), "scope": f"repository:{image.path}:pull"}
        )
        url = f"{_scheme(host)}://{host}{realm.path}?{'&'.join(filter(None, [realm.query, query]))}"
        reply = _send("GET", url, basic)
        self._require_success(image, reply)
        body = json.loads(reply.body)
        return {"Authorization": f"Bearer {body.get('token') or body['access_token']}"}

    def _require_success(self, image: ImageName, reply: http_request.Reply) -> None:
        reason = f"the registry responded with status {reply.status}"
        # Rate limited: the other images of this registry are not requested.
        if reply.status == 429:
            self._unavailable[image.registry] = reason
        if reply.status != 200:
            hint = (
                "; if the repository is private, set REGISTRY_AUTH_FILE"
                if reply.status in {401, 403, 404}
                else ""
            )
            raise Inconclusive(reason + hint)


def _scheme(host: str) -> str:
    return "http" if _LOOPBACK.fullmatch(host) else "https"


def _send(method: str, url: str, headers: dict[str, str]) -> http_request.Reply:
    return http_request.ask(method, url, timeout=TIMEOUT, headers=headers, use_proxy=True)

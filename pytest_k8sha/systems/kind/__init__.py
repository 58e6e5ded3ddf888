"""Support for kind: clusters whose nodes are containers of Docker, Podman or nerdctl."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "kind", __name__, provides=[Lazy("FileKind", ".file_kinds:FILE_KINDS"), Lazy("Provider", ".providers:PROVIDERS")]
)

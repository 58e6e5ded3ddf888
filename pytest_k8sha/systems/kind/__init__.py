"""Support for kind: clusters whose nodes are containers of Docker, Podman or nerdctl."""

from pytest_k8sha.extension import Lazy, LintSupport, System

SYSTEM = System(
    "kind",
    __name__,
    provides=[
        LintSupport(file_kinds=[("kind.x-k8s.io", "Cluster")]),
        Lazy("Provider", ".providers:PROVIDERS"),
    ],
)

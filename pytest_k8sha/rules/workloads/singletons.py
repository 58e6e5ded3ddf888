"""The extension point for programs that must not run twice, so that the checks do not ask for a second replica."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.objects import Object


@dataclass(frozen=True)
class SingletonProgram:
    """A program without leader election, whose replicas would conflict."""

    image: str
    """The last part of the image's repository, which mirrors keep."""
    subcommand: str = ""

    def runs_in(self, container: Object) -> bool:
        image = str(container.get("image")).partition("@")[0].rpartition("/")[2].partition(":")[0]
        arguments = [*(container.get("command") or ()), *(container.get("args") or ())]
        # On a twin the subcommand is redacted, and advice to add a replica could corrupt data.
        may_match = (argument == self.subcommand or PLACEHOLDER.fullmatch(str(argument)) for argument in arguments[:2])
        return image == self.image and (not self.subcommand or any(may_match))


SINGLETON_PROGRAMS: ExtensionPoint[SingletonProgram] = ExtensionPoint("SingletonProgram", SingletonProgram)


def exemption(pod_spec: Object) -> str:
    """Why a pod must not have a second replica; empty if it may."""
    for program in SINGLETON_PROGRAMS:
        if any(program.runs_in(container) for container in pod_spec.get("containers") or ()):
            return f"{program.image} {program.subcommand}".strip() + " has no leader election, and must not run twice"
    return ""

"""Programs that must not run twice, so that the checks do not ask for a second replica."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.add_ons import SingletonProgram
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


SINGLETON_PROGRAMS: ExtensionPoint[SingletonProgram] = ExtensionPoint(
    "AddOn.singleton_programs", SingletonProgram
)


def runs_in(program: SingletonProgram, container: Object) -> bool:
    """Whether a container runs the program, judging by its image and its subcommand."""
    from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER

    arguments = command_line(container)
    # On a copy the subcommand is redacted, and advice to add a replica could corrupt data.
    may_match = (
        argument == program.subcommand or PLACEHOLDER.fullmatch(str(argument))
        for argument in arguments[:2]
    )
    return program_of(container) == program.image and (not program.subcommand or any(may_match))


def exemption(pod_spec: Object) -> str:
    """Why a pod must not have a second replica; empty if it may."""
    containers = pod_spec.get("containers") or ()
    images = set(map(program_of, containers))
    for program in SINGLETON_PROGRAMS:
        if program.image in images and any(runs_in(program, container) for container in containers):
            command = f"{program.image} {program.subcommand}".strip()
            return f"{command} has no leader election, and must not run twice"
    return ""

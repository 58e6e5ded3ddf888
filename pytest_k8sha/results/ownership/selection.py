"""The teams and namespaces that a report is filtered by."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from pytest_k8sha.core.text import noun_for


@dataclass(frozen=True)
class Selection:
    """The values of ``--team`` and ``--namespace``. It is false if there are none."""

    teams: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()

    @classmethod
    def of(cls, teams: Iterable[str], namespaces: Iterable[str]) -> Selection:
        return cls(tuple(sorted(set(teams))), tuple(sorted(set(namespaces))))

    def includes(self, namespace: str, team: str) -> bool:
        """Whether both filters admit this namespace and team. An empty filter admits all."""
        return (not self.teams or team in self.teams) and (
            not self.namespaces or namespace in self.namespaces
        )

    def __bool__(self) -> bool:
        return bool(self.teams or self.namespaces)

    def __str__(self) -> str:
        """Such as ``namespaces cart, web of team shop``."""
        parts = []
        for noun, names in (("namespace", self.namespaces), ("team", self.teams)):
            if names:
                label = noun_for(len(names), noun)
                parts.append(f"{label} {', '.join(names)}")
        return " of ".join(parts)

"""A question, its answer, the fact that decides it, and how that fact is known."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from pytest_k8sha.core.model import Verdict


class RunQuestion(StrEnum):
    ISOLATION = "Are the tenants isolated?"
    SURVIVAL = "Does it survive a lost node or zone?"
    TAKEOVER = "Would the standby take over?"
    DATA = "Would the data come back?"


class ShortAnswer(StrEnum):
    """The answer for several clusters is the first of these that one of them has."""

    NO = "no"
    NOT_KNOWN = "not known"
    YES = "yes"
    NOT_APPLICABLE = "not applicable"

    @property
    def tone(self) -> Verdict:
        """The verdict whose colour it has."""
        return _TONES[self]


_TONES = {
    ShortAnswer.NO: Verdict.FAILED,
    ShortAnswer.NOT_KNOWN: Verdict.INCONCLUSIVE,
    ShortAnswer.YES: Verdict.PASSED,
    ShortAnswer.NOT_APPLICABLE: Verdict.NOT_EVALUATED,
}


class Basis(StrEnum):
    NONE = ""
    CONFIGURATION = "read from configuration"
    REHEARSED = "rehearsed on a copy"
    MEASURED = "measured"
    RESTORED = "restored for real"


@dataclass(frozen=True)
class RunAnswer:
    short: ShortAnswer
    statement: str
    """Our own words, and names."""
    basis: Basis = Basis.NONE
    is_accepted: bool = False
    """Whether an exception accepts the fact. That does not change the answer."""
    is_cluster_wide: bool = False
    """Whether the fact is graver than one about a single workload of another cluster."""
    quote: str = ""
    """What a check observed. It can have the words of the cluster, so a notification leaves it out."""
    doubt: str = ""
    """What the observation leaves open: ``whether …``."""

    @property
    def fact(self) -> str:
        text = ": ".join(filter(None, [self.statement, self.quote]))
        return f"{text}; it is not known {self.doubt}" if self.doubt else text

    def within(self, scope: str) -> RunAnswer:
        """Returns the answer with words such as ``on east`` before its fact."""
        return replace(self, statement=", ".join(filter(None, [scope, self.statement])))

    @property
    def remark(self) -> str:
        """What follows the fact, such as `` (measured)``."""
        parts = [self.basis, "accepted by an exception" if self.is_accepted else ""]
        text = "; ".join(filter(None, parts))
        return f" ({text})" if text else ""


def not_known(statement: str, basis: Basis = Basis.NONE, *, quote: str = "") -> RunAnswer:
    return RunAnswer(ShortAnswer.NOT_KNOWN, statement, basis, quote=quote)


RunAnswers = dict[RunQuestion, RunAnswer]

"""The readiness rule for Argo Rollouts."""

from pytest_k8sha.extension import Object, ReadinessRule, redact_text


def _is_healthy(status: Object) -> tuple[bool, str] | None:
    """Returns whether a Rollout is healthy, and a description; None if it has no phase yet.

    Uses the phase, because the old pods keep a Rollout Available during an update.
    """
    if "phase" not in status:
        return None
    description = f"its phase is {status['phase']} {redact_text(status.get('message', ''))}"
    return status["phase"] == "Healthy", description.strip()


READINESS_RULES = [
    ReadinessRule("argoproj.io", ["Rollout"], _is_healthy),
    ReadinessRule("argoproj.io", ["AnalysisTemplate"]),
]

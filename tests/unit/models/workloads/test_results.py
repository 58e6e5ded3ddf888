"""A subject is a text that keeps its object."""

from __future__ import annotations

import copy
import pickle

from pytest_k8sha.core.finding import Finding, Subject
from tests.unit.workload_sample import budget, workload


def test_a_subject_gives_a_finding_its_object() -> None:
    web = workload("web")
    finding = Finding.failed(Subject(f"users of {web}", web), "requests failed")
    assert (finding.subject, finding.object) == ("users of Deployment shop/web", web.ref)


def test_a_subject_is_equal_to_its_text_and_survives_a_copy() -> None:
    subject = Subject(budget("web"))
    for same in (subject, copy.deepcopy(subject), pickle.loads(pickle.dumps(subject))):  # noqa: S301
        assert {"PodDisruptionBudget shop/web": 1}[same]
        assert str(same.ref) == "PodDisruptionBudget shop/web"

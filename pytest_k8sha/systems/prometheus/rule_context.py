"""What the other rules and scrape jobs in the manifests say about a rule."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from pytest_k8sha.lint.for_systems.config_files import embedded_documents
from pytest_k8sha.systems.prometheus import GROUP, promql
from pytest_k8sha.systems.prometheus.fields import mappings
from pytest_k8sha.systems.prometheus.file_types import is_configuration, is_rule_file

if TYPE_CHECKING:
    from pytest_k8sha.extension import Scope


@dataclass
class RuleContext:
    recorded: set[str] = field(default_factory=set)
    """The names of the recording rules."""
    absence_tests: list[str] = field(default_factory=list)
    """The expressions that test whether a series is missing."""
    static_jobs: list[str] = field(default_factory=list)
    """The scrape jobs without service discovery, whose targets never vanish."""

    def add_rules(self, document: Any) -> None:
        for _, group in mappings(document, "groups"):
            for _, rule in mappings(group, "rules"):
                self.recorded.add(str(rule.get("record", "")))
                if re.search(r"\b(absent|unless)", expression := str(rule.get("expr"))):
                    self.absence_tests.append(expression)

    def may_vanish_unnoticed(self, operator: str, job: str) -> bool:
        """Whether the jobs that a matcher selects can lose their targets without any rule noticing."""
        if operator not in {"=", "=~"} or (operator == "=" and "*" in job):
            return False
        if any(promql.accepts(operator, job, name) for name in self.static_jobs):
            return False
        return not any(job.strip(".*+") in expression for expression in self.absence_tests)


_CONTEXTS: WeakKeyDictionary[Scope, RuleContext] = WeakKeyDictionary()


def context_of(scope: Scope) -> RuleContext:
    if scope not in _CONTEXTS:
        context = _CONTEXTS[scope] = RuleContext()
        for obj in scope.objects(GROUP, "PrometheusRule"):
            context.add_rules(obj.get("spec"))

        for document in embedded_documents(scope, is_rule_file):
            context.add_rules(document)

        for document in embedded_documents(scope, is_configuration):
            for _, job in mappings(document, "scrape_configs"):
                if not any(key.endswith("_sd_configs") for key in job):
                    context.static_jobs.append(str(job.get("job_name")))
    return _CONTEXTS[scope]

"""``exceptions.yaml``: problems and findings that a person has accepted, each until a date and for a reason.

An exception with ``problem`` covers one cause in a namespace, in all (``*``) or for an object, and its symptoms. It
covers a finding that says more than the cause does, such as a permission, only if it lists that finding. With
``objects``, that also holds for a finding about another object, such as a claim in the namespace that it names.

An exception with ``check`` covers one check on one cluster for one cause: its cause code or, where it has none, its
text. Only its subject is a pattern. One with the code ``inconclusive`` covers only a subject without a verdict. It also
covers what remains when its cause narrows, and the findings of other checks that only repeat it. No exception covers a
failure that names no subject.
"""

from pytest_k8sha.results.exceptions.acceptance import Exceptions, apply
from pytest_k8sha.results.exceptions.rules import Rule, read, rule_for, rule_for_problems

__all__ = ["Exceptions", "Rule", "apply", "read", "rule_for", "rule_for_problems"]

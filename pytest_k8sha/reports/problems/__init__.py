"""Groups the findings of a report into problems, and orders those as a to-do list.

Start with `model`, then `grouping`.
"""

from pytest_k8sha.reports.problems.grouping import problems
from pytest_k8sha.reports.problems.model import Consequence, Problem, TodoItem
from pytest_k8sha.reports.problems.ranking import todo_list

__all__ = ["Consequence", "Problem", "TodoItem", "problems", "todo_list"]

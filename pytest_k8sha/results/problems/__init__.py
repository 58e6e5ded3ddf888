"""Groups the findings of a report into problems, and orders those as a to-do list.

Start with `model`, then `grouping` and `combining`.
"""

from pytest_k8sha.results.problems.grouping import object_problems, problems
from pytest_k8sha.results.problems.model import Consequence, Problem, TodoItem
from pytest_k8sha.results.problems.ranking import first_entries, todo_list

__all__ = [
    "Consequence",
    "Problem",
    "TodoItem",
    "first_entries",
    "object_problems",
    "problems",
    "todo_list",
]

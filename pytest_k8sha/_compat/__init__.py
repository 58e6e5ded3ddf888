"""Keeps the modules, names, members and parameters of earlier releases working, with a `DeprecationWarning`.

If you move or rename something, add a row to its table. The names in the tables omit the prefix ``pytest_k8sha.``.

- `modules`: modules and packages.
- `names`: functions, classes and constants. ``imported_names.json`` has those that a module only imported.
- `members`: methods and properties, and functions whose signature has changed.
- `fields`: instance attributes and dataclass fields.
- `parameters`: keyword arguments.
- ``stubs/``: for type checkers, the earlier modules that the manual showed. The wheel has it as ``pytest_k8sha-stubs``.

Node ids are also in records and command lines, so their table is `core.renamed_tests`. `suite_modules` applies it to
imports. `aliases` applies the tables of members, fields and parameters.

`finder` applies the first table when a program imports a module, and the others after each module has run. No other
code knows about earlier names: only `pytest_k8sha` and the top-level ``suites`` import this package, to install it.
"""

from pytest_k8sha._compat.deprecation import PACKAGE
from pytest_k8sha._compat.finder import current_name, install
from pytest_k8sha._compat.modules import MODULES, PREFIXES

__all__ = ["MODULES", "PACKAGE", "PREFIXES", "current_name", "install"]

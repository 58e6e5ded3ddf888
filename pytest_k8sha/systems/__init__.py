"""Built-in support for third-party systems, one package each. See docs/writing-systems.md.

The ``__init__.py`` of each has its plain facts. Its other items are in modules with fixed names, such as ``checks.py``
and ``lint_rules.py``, which `core.registry.USUAL_MODULES` lists.
"""

from importlib import import_module
from pkgutil import iter_modules

SYSTEMS = [
    import_module(package.name).SYSTEM
    for package in iter_modules(__path__, f"{__name__}.")
    if package.ispkg
]

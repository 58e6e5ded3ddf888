"""Built-in support for third-party systems, one package each. They register like plugins: see
docs/writing-systems.md."""

from importlib import import_module
from pkgutil import iter_modules

SYSTEMS = [
    import_module(package.name).SYSTEM
    for package in iter_modules(__path__, f"{__name__}.")
    if package.ispkg
]

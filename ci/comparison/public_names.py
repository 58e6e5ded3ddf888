"""A user's program, which runs with each wheel. It prints the public names, and the parameters of all that the API
reference in its working folder describes."""

import importlib
import inspect
import re
import sys
from pathlib import Path


def described(name: str, value: object) -> str:
    if not inspect.isfunction(value):
        return name
    return f"{name}({', '.join(inspect.signature(value).parameters)})"


def main() -> None:
    reference = Path("api.md").read_text()
    sections = dict(re.findall(r"(?ms)^### `(\w+)`\n(.*?)(?=^###? |\Z)", reference))

    for module_name in ("pytest_k8sha", "pytest_k8sha.extension"):
        module = importlib.import_module(module_name)
        for name in module.__all__:
            value = getattr(module, name)
            lines = [described(f"{module_name}.{name}", value)]

            if inspect.isclass(value):
                documented = {"__init__", *re.findall(r"\b[a-zA-Z]\w*", sections.get(name, ""))}
                for member in sorted(documented.intersection(dir(value))):
                    lines.append(described(f"{name}.{member}", getattr(value, member, None)))

            sys.stdout.writelines(f"{line}\n" for line in lines)


if __name__ == "__main__":
    main()

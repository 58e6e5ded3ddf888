"""Each public fixture has an example in its docstring, and the examples run."""

import inspect
import textwrap

from pytest_k8sha import plugin
from pytest_k8sha.plugin import fixtures
from tests.plugin.test_chaos import FILES

IMPORTS = "import json\nimport time\n\nimport pytest_k8sha\n"

NOT_EVALUATED = {"failover", "guests", "restore_plan"}
"""These need a plan or a guest cluster, which the shared cluster does not have."""


def examples():
    """Returns the example of each public fixture, by its name."""
    found = {}
    for name in plugin.__all__:
        if not name.startswith("_"):
            docstring = inspect.getdoc(inspect.unwrap(getattr(fixtures, name)))
            found[name] = textwrap.dedent(docstring.partition("::\n")[2])
    return found


def function_in(example):
    return example.partition("def ")[2].partition("(")[0]


def test_each_example_requests_its_fixture():
    for name, example in examples().items():
        parameters = example.partition(f"def {function_in(example)}(")[2].partition(")")[0]
        assert name in parameters.split(", ")


def test_the_examples_run(real):
    """Except that of `scratch`, which would start a second cluster."""
    selected = examples()
    del selected["scratch"]
    real.write("\n".join([IMPORTS, *selected.values()]))
    (real.pytester.path / "restart-scheduler.yaml").write_text(FILES["scheduler"])

    real.run(apart=True)

    verdicts = {
        name.partition("[")[0]: result["verdict"] for name, result in real.results().items()
    }
    for name, example in selected.items():
        expected = "not evaluated" if name in NOT_EVALUATED else "passed"
        assert verdicts[function_in(example)] == expected, name

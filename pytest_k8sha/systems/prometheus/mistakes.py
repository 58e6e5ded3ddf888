"""The rules of ``k8sha lint`` for Prometheus."""

import re

from pytest_k8sha.extension import Rule

OTHER_CLUSTER = re.compile(r"[\w.-]+\.svc\.[\w.-]+\.global(?=:|$)")
"""The name of a Service in another cluster, which only a DNS server with a custom zone resolves."""

INVALID_RULE = Rule(
    "LNT-065",
    "error",
    "An alerting or recording rule that Prometheus rejects",
    "One invalid rule keeps all rules of its file or PrometheusRule from being loaded.",
    "correct the rule",
)
NEVER = Rule(
    "LNT-066",
    "error",
    "An expression that can never return a series",
    "The rule is loaded and healthy, but its alert never fires.",
    "correct the expression",
)
ALWAYS = Rule(
    "LNT-067",
    "warning",
    "An alert that fires when nothing is wrong",
    "People silence or ignore it, and then miss the outage.",
    "select only the series that show a problem",
)
UNRELIABLE = Rule(
    "LNT-068",
    "warning",
    "A rule that misses some of the problems that it watches for",
    "It works in a test, and stays silent in an outage.",
    "correct the rule",
)
EMPTY_LABEL = Rule(
    "LNT-069",
    "warning",
    "A template that names a label that the alert does not have",
    "The notification does not say which cluster or object is affected.",
    "keep the label in the expression, or remove it from the template",
)
INVALID_CONFIGURATION = Rule(
    "LNT-070",
    "error",
    "A configuration that Prometheus or its operator rejects",
    "Prometheus does not start, or keeps its previous configuration.",
    "correct the field",
)
WRONG_DATA = Rule(
    "LNT-071",
    "error",
    "A scrape job or remote read that gets no data, or the wrong data",
    "Queries and alerts do not see the cluster that they are meant to watch.",
    "correct the job",
)
UNUSED = Rule(
    "LNT-072",
    "warning",
    "A rule or monitor that has no effect",
    "The API server accepts it, but nothing is scraped, evaluated or sent.",
    "make the labels, selectors and ports agree",
)
NOT_ANALYZED = Rule(
    "LNT-073",
    "note",
    "An expression that the linter cannot parse, but that may be valid",
    "No rule was applied to it.",
    "check it with promtool check rules",
)

OF_RULES = (INVALID_RULE, NEVER, ALWAYS, UNRELIABLE, EMPTY_LABEL)
OF_CONFIGURATION = (INVALID_CONFIGURATION, WRONG_DATA, UNUSED)

"""Constants of earlier releases whose entries now come from extension points. Only their old names import this."""

import re

from pytest_k8sha.rules.tenancy.access import SELF_REVIEWS
from pytest_k8sha.rules.tenancy.default_permissions import PUBLIC_BINDINGS
from pytest_k8sha.rules.tenancy.namespace_owners import ADD_ON_NAMESPACES, COMMON_ADD_ON_NAMESPACES

ADD_ONS = re.compile("|".join((*COMMON_ADD_ON_NAMESPACES, *ADD_ON_NAMESPACES)).replace("*", ".*"))
EVERYBODY = SELF_REVIEWS.union(*(distribution.self_reviews for distribution in PUBLIC_BINDINGS))

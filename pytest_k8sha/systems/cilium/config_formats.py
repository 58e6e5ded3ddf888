"""Lets ``k8sha lint`` recognize the values of Cilium's chart, in a plain file or in a ConfigMap."""

import re

from pytest_k8sha.rules.lint.config_files import ConfigFormat
from pytest_k8sha.rules.lint.network_addons import REJECTED
from pytest_k8sha.systems.cilium.helm_values import value_mistakes

_OWN_KEY = re.compile(
    r"^(kubeProxyReplacement|autoDirectNodeRoutes|ipv4NativeRoutingCIDR|clustermesh|hubble):", re.MULTILINE
)

CONFIG_FORMATS = [ConfigFormat(lambda text: bool(_OWN_KEY.search(text)), value_mistakes, REJECTED)]

"""A configuration of Prometheus, and changes to it that Prometheus accepts or rejects."""

from __future__ import annotations

CONFIGURATION = """\
global: {scrape_interval: 30s, external_labels: {cluster: hub}}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ["alerts:9093"]}]}]}
remote_read: [{url: "http://east:9090/api/v1/read", filter_external_labels: false}]
scrape_configs:
- job_name: east
  scrape_timeout: 20s
  metrics_path: /federate
  honor_labels: true
  params: {"match[]": ['{job="shop"}']}
  static_configs: [{targets: ["east:9090"]}]
- job_name: nodes
  scheme: https
  kubernetes_sd_configs: [{role: node}]
  relabel_configs:
  - {target_label: __address__, replacement: "kubernetes.default.svc:443"}
  - {source_labels: [__meta_kubernetes_node_name], target_label: __metrics_path__, replacement: '/n/$1', regex: (.+)}
"""
REJECTED = [
    ("scrape_timeout: 20s", "scrape_timeout: 40s", "error timeout-exceeds-interval"),
    ("scrape_interval: 30s", "scrape_interval: 30", "error wrong-type"),
    ('[{targets: ["east:9090"]}]', '{targets: ["east:9090"]}', "error wrong-type"),
    ("job_name: nodes", "job_name: east", "error job-name"),
    ("  scheme: https", "  scheme: https\n  honorLabels: true", "error unknown-field"),
    ("  scheme: https", "  scheme: https\n  retries: 3", "warning unknown-field"),
    ('["east:9090"]', '["http://east:9090"]', "error target-is-url"),
    ("scrape_timeout: 20s", "scrape_intervall: 20s", "error unknown-field"),
    ("scrape_timeout: 20s", "scrape_timout: 20s", "error unknown-field"),
    ("scrape_timeout: 20s", "scrape_tiemout: 20s", "error unknown-field"),
    ('["east:9090"]', '"east:9090"', "error wrong-type"),
    ('["alerts:9093"]', '"alerts:9093"', "error wrong-type"),
    ("rule_files:", "remote_write: [{name: a}]\nrule_files:", "error missing-url"),
    ('url: "http://east:9090/api/v1/read", ', "", "error missing-url"),
    ("regex: (.+)", "regex: (.+", "error relabeling"),
    ("regex: (.+)", "action: rename", "error relabeling"),
    ("target_label: __address__, ", "", "error relabeling"),
]
"""The old text, the new text and the finding. An integration test shows that promtool rejects these too."""
ACCEPTED = [
    ("honor_labels: true", "honor_labels: false", "warning federation-labels"),
    ('"match[]"', "match", "error federation-without-match"),
    ('{job="shop"}', "sum(up)", "error federation-selector"),
    ('{job="shop"}', '{job=~".*"}', "error federation-selector"),
    ('{job="shop"}', '{job=~".+"}', "warning federates-everything"),
    ("scheme: https", "scheme: http", "error http-to-api-server"),
    ("__metrics_path__", "node", "error same-target-for-all"),
    (
        "{role: node}",
        '{role: node, api_server: "https://east:6443"}',
        "warning scrapes-own-cluster",
    ),
    ("/n/$1", r"/n/\$1", "warning escaped-dollar"),
    (", filter_external_labels: false", "", "warning remote-read-filter"),
    ("alerting: ", "#", "note no-alertmanager"),
]

"""Rules with the finding that each must have. An integration test compares the same cases with promtool."""

from __future__ import annotations

from typing import Any

GOOD_EXPRESSIONS = [
    'up{job="a"} == 0 or absent(up{job="a"})',
    "up == 0",
    "(kube_hpa_spec_max_replicas or kube_horizontalpodautoscaler_spec_max_replicas) > 9",
    'a * on (namespace, pod) group_left (phase) (kube_pod_status_phase{phase=~"Pending|Running"} == 1) > 1',
    'sum by (pod) (rate(container_cpu_usage_seconds_total{container!=""}[5m])) > 1',
    "sum by (pod, container) (container_memory_working_set_bytes) > 1",
    "vector(1)",
    "(count(up == 1) or vector(0)) == 0",
    "count(up == 0) > 0",
    "sum(up) == 0",
    "avg(up) * 100 < 50",
    "0 == up",
    "-up < 0",
    'a{zone="1"} - ignoring (zone) a{zone="2"} > 5',
    'a{zone="1"} > 1 or a{zone="2"} > 1',
    'sum(a{zone="1"}) / sum(a{zone="2"}) > 1',
    "max(sum by (cluster) (a)) - min(sum by (cluster) (a)) > 100",
    "max by (cluster) (sum by (cluster, node) (a)) - min by (cluster) (sum by (cluster, node) (a)) > 1",
    "a - a offset 1h > 0",
    "sum by (cluster) (a) > on (cluster) b",
    "sum by (cluster) (a) > cluster:b:sum",
    'label_replace(a{zone="1"}, "zone", "2", "", "") - a{zone="2"} > 0',
    "a > 0 and on () hour() > 8",
    "histogram_quantile(0.9, sum by (le) (rate(a_bucket[5m]))) > 1",
    "histogram_quantile(0.9, sum(rate(native_seconds[5m]))) > 1",
    'histogram_quantile(0.9, rate(apiserver_request_duration_seconds_bucket{verb!~"WATCH|CONNECT"}[5m])) > 1',
    'kube_pod_status_phase{phase!~"Running|Succeeded"} > 0',
    'kube_node_status_condition{condition="Ready",status=~"false|unknown"} == 1',
    'kube_resourcequota{type="used"} / ignoring (type) kube_resourcequota{type="hard"} > 0.9',
    "increase(kube_pod_container_status_restarts_total[1h]) > 3",
    "count(count by (config_hash) (a)) > 1",
    'a{path="/api/*",host="*.example.com"} > 0',
    r"a{path=~`/v\d+`} > 0 # it's a comment",
    "backup_failed",
    'absent_over_time(a{job="x"}[1h])',
]

NEVER_FIRING = {
    'up{job="east-*"} == 0': "error pattern-in-equality",
    'up{job="east-1|east-2"} >= 1': "error pattern-in-equality",
    'a{job=~"east-*"} > 0': "warning glob-in-regex",
    'a{zone="1",zone="2"} > 0': "error contradictory-matchers",
    'a{zone="1"} - a{zone="2"} != 0': "error vectors-never-match",
    'sum(a) / a{zone="2"} > 0': "error vectors-never-match",
    'sum(a) / a{zone="2"} and a{zone="2"}': "error vectors-never-match",
    'absent(b{job="x"}) and absent(b{job="y"})': "error vectors-never-match",
    "sum by (zone) (a) >= a": "warning vectors-never-match",
    "a > 0 and hour() < 24": "warning vectors-never-match",
    "up > 1": "error impossible-comparison",
    "1 < up": "error impossible-comparison",
    "count(up == 1) == 0": "error impossible-comparison",
    "sum(up == 0) > 0": "error impossible-comparison",
    "absent(b) == 0": "error impossible-comparison",
    "rate(a[5m]) < 0": "error impossible-comparison",
    "max by (zone) (sum by (zone) (a)) - min by (zone) (sum by (zone) (a)) > 0": "error impossible-comparison",
    "histogram_quantile(0.9, sum(rate(a_bucket[5m]))) > 0": "warning histogram-without-le",
    'kube_node_status_condition{status="False"} == 1': "error unknown-label-value",
}

MISLEADING = {
    'kube_pod_status_phase{node="a",phase="Failed"} > 0': "warning unknown-label",
    'container_memory_rss{pod_name!=""} > 1': "warning unknown-label",
    "kube_hpa_spec_max_replicas > 9": "warning metric-not-exported",
    "a > bool 1": "warning bool-comparison",
    "a > 1 or vector(0)": "warning never-empty",
    "rate(errors_total[5m])": "warning no-condition",
    "up >= 0": "warning no-condition",
    'kube_pod_status_phase{phase!="Running"} > 0': "warning completed-pods",
    "histogram_quantile(0.9, rate(apiserver_request_duration_seconds_bucket[5m])) > 1": "warning long-running-requests",
    "kube_pod_container_status_restarts_total > 3": "warning counter-threshold",
    "count(count by (cluster, config_hash) (a)) > 1": "warning counts-members",
    'up{job="a"} == 0': "warning up-without-absent",
    "rate(container_memory_rss[5m]) > 0": "warning rate-of-gauge",
    "histogram_quantile(99, rate(a_bucket[5m])) > 1": "error quantile-range",
    'a / on (namespace) kube_resourcequota{resource="pods",type="hard"} > 1': "warning duplicate-series",
    "sum by (pod) (rate(container_cpu_usage_seconds_total[5m])) > 1": "warning containers-counted-twice",
    "a[5m]": "error result-type",
}


def _summary(text: str) -> dict[str, Any]:
    return {"alert": "A", "expr": "a > 0", "annotations": {"summary": text}}


GOOD_RULES: list[dict[str, Any]] = [
    *({"alert": "A", "expr": expression} for expression in GOOD_EXPRESSIONS),
    {"record": "job:a:sum", "expr": "sum by (job) (a)", "labels": {"text": "{{"}},
    _summary(
        '{{ $value | humanizePercentage }} of {{- $labels.job -}} {{ printf "%.2f}}" $value }}, ${{ .Value }}'
    ),
    _summary(
        '{{ range $i, $s := query "up{a=\\"b\\"}" }}{{ $s | value }}{{ else }}none{{ end }}{{/* a * b */}}'
    ),
    {
        **_summary("{{ if $labels.pod }}{{ $labels.pod }}{{ end }} {{ $labels.job }}"),
        "expr": "sum by (job) (a) > 0",
    },
    {
        "alert": "A",
        "expr": "a > 0",
        "labels": {"severity": "{{ if gt $value 9.0 }}page{{ else }}ticket{{ end }}"},
    },
]

REJECTED: list[tuple[dict[str, Any], str]] = [
    *(
        ({"alert": "A", "expr": expression}, "invalid-promql")
        for expression in (
            "a{b!=c} > 0",
            "rate(a) > 0",
            "sum(a > 0",
            "a = 1",
            "average(a)",
            'a{b="1" or c="2"}',
            'a{b=~"(?!x).+"}',
            'a{b=~"*"}',
            r'a{b=~"\d"}',
            "",
        )
    ),
    *(
        (_summary(text), "invalid-template")
        for text in (
            r"{{ \$labels.job }}",
            "{{ $label.job }}",
            "{{ $value | round }}",
            "{{ $value * 100 }}",
            "{{ $labels.app-name }}",
            "{{ $value }",
            "{{ if $value }}",
            "{{ end }}",
            "{{ }}",
        )
    ),
    ({"alert": "A", "record": "b", "expr": "a > 0"}, "rule-type"),
    ({"record": "b", "expr": "a", "for": "1m"}, "alert-field"),
    ({"record": "b{c}", "expr": "a"}, "metric-name"),
    ({"alert": "A", "expr": "a > 0", "for": "5min"}, "wrong-type"),
    ({"alert": "A", "expr": "a > 0", "annotation": {}}, "unknown-field"),
]

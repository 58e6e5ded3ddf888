system: Grafana
source: https://grafana.com/docs/grafana/latest/administration/provisioning/
versions: []
groups: []
page: monitoring.md
read: the dashboards in ConfigMaps with the label `grafana_dashboard`
levels: [manifests]
lint:
  LNT-076: a dashboard that Grafana does not load, such as invalid JSON in its ConfigMap
assumed:
  title:
    is: title
    at: https://github.com/grafana/grafana/blob/01793abbd7545fc996327c378cfc57e0ebcc51d5/pkg/services/provisioning/dashboards/types.go
    says: a provisioned file without this key at its top level is rejected
not_judged:
- the panels of a dashboard, and their queries

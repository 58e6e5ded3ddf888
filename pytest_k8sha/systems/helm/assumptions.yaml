system: Helm
source: https://github.com/helm/helm
versions: [v3.10.0, v4.2.4]
groups: [helm.sh]
page: charts.md
read: charts, by `helm template`; the requests of `helm install`, `upgrade`, `rollback`, `test` and `uninstall`
levels: [manifests, behaviour]
ran: v3.19.0 and v4.2.0
assumed:
  hook:
    is: helm.sh/hook
    at: pkg/release/hook.go pkg/release/v1/hook.go
    says: the annotation of an object that is created only at a certain point of a release, such as by a chart test
  ownership:
    is: [app.kubernetes.io/managed-by, meta.helm.sh/release-name, meta.helm.sh/release-namespace]
    at: pkg/action/validate.go
    says: the label and the annotations without which Helm refuses to add an existing object to a release
  plain_http:
    is: plain-http
    at: cmd/helm/flags.go pkg/cmd/flags.go
    since: v3.13.0
    says: the option for a registry without TLS; `helm dependency build` has it only from v3.17.0
  lock_file:
    is: Chart.lock
    at: pkg/downloader/manager.go
    says: the file that must list the same dependencies as the chart, in the same order, or Helm refuses to build them
not_judged:
- the history of releases that others installed
- post-renderers, and the options `--force`, `--atomic` and `--reuse-values`

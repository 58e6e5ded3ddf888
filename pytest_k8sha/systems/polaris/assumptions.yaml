system: Polaris
source: https://github.com/FairwindsOps/polaris
versions: [v10.2.2]
groups: [polaris.fairwinds.com]
page: tenant-isolation.md
read: the registration of its webhook; the flags of the Deployment behind it, and the ConfigMap with its configuration
levels: [manifests, state, behaviour]
ran: v10.2.2
assumed:
  denies:
    is: danger
    at: pkg/config/severity.go
    says: the only severity for which the webhook denies a request
  exempt:
    is: polaris.fairwinds.com/exempt
    at: pkg/validator/schema.go
    says: with the value `true`, this annotation of an object switches all checks off
  flags:
    is: [disallow-exemptions, disallow-config-exemptions, disallow-annotation-exemptions]
    at: cmd/polaris/root.go
    says: they overwrite the keys of the same meaning in the configuration file, even if they are not given
  name_prefix:
    is: strings.HasPrefix
    at: pkg/config/exemptions.go
    says: an exemption matches the start of a name, and in every namespace unless it names one
  only_warn:
    is: [hostPathSet, hostPortSet, hostProcess, procMount]
    at: pkg/config/default.yaml
    says: have the severity `warning` by default
  owned:
    is: ValidateIfControllerMatches
    at: pkg/webhook/webhook.go
    says: an object whose owner exists and matches it is not checked
  flag_syntax:
    is: PersistentFlags
    at: cmd/polaris/webhook.go
    says: the last of a repeated flag counts, and a boolean flag takes a value only after `=`
not_judged:
- a webhook with another name than the chart's `polaris.fairwinds.com`; a configuration that is read from a URL or a Secret
- the schemas of custom checks, mutations, and the dashboard

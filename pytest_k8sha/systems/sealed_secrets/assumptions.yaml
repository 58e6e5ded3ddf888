system: Sealed Secrets
source: https://github.com/bitnami-labs/sealed-secrets
versions: [v0.36.6]
groups: [bitnami.com]
page: backups.md
read: the names of SealedSecrets, and the labels of the sealing keys
levels: [state]
assumed:
  key_label:
    is: sealedsecrets.bitnami.com/sealed-secrets-key
    at: pkg/controller/keys.go
    says: the label of each sealing key, a Secret in the namespace of the controller
  renewal:
    is: --key-renew-period
    text: key-renew-period
    at: cmd/controller/main.go
    says: the controller adds a key every 30 days, unless this is 0
not_judged:
- copies of the keys outside the cluster
- not run against the real program

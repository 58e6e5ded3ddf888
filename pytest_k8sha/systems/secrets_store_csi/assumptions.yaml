system: Secrets Store CSI Driver
source: https://secrets-store-csi-driver.sigs.k8s.io/
versions: []
groups: [secrets-store.csi.x-k8s.io]
page: availability.md
read: the SecretProviderClasses that pods mount
assumed:
  synced_secrets:
    is: secretObjects
    says: lists the Secrets that the driver creates when a pod mounts the volume
not_judged:
- whether the external store still has the secrets

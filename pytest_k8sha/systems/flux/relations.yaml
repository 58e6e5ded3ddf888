Kustomization.kustomize.toolkit.fluxcd.io:
  references:
  - at: spec.dependsOn[].name
    to: Kustomization.kustomize.toolkit.fluxcd.io
    confused_with: HelmRelease.helm.toolkit.fluxcd.io
    built_in: [flux-system]
    effect: Flux never applies it
  - at: spec.sourceRef.name
    to: &sources GitRepository.source.toolkit.fluxcd.io OCIRepository.source.toolkit.fluxcd.io
      Bucket.source.toolkit.fluxcd.io HelmRepository.source.toolkit.fluxcd.io HelmChart.source.toolkit.fluxcd.io
    built_in: [flux-system]
    effect: Flux never applies it
  - {at: "spec.postBuild.substituteFrom[].name", to: ConfigMap Secret, effect: Flux never applies it}
  - {at: "spec.{decryption,kubeConfig}.secretRef.name", to: Secret, effect: Flux never applies it}
  - {at: "spec[!kubeConfig].serviceAccountName", to: ServiceAccount, built_in: [default], effect: Flux may apply nothing}
HelmRelease.helm.toolkit.fluxcd.io:
  references:
  - at: spec.dependsOn[].name
    to: HelmRelease.helm.toolkit.fluxcd.io
    confused_with: Kustomization.kustomize.toolkit.fluxcd.io
    effect: Flux never installs it
  - at: spec.{chart.spec.sourceRef,chartRef}.name
    to: *sources
    built_in: [flux-system]
    effect: Flux never installs it
  - {at: "spec.valuesFrom[].name", to: ConfigMap Secret, effect: Flux never installs it}
  - {at: "spec[!kubeConfig].serviceAccountName", to: ServiceAccount, built_in: [default], effect: Flux may install nothing}
  claims:
  - at: spec.releaseName
    resource: the Helm release {name}
    within:
      "{spec[storageNamespace].storageNamespace,metadata.namespace}": ""
      spec.kubeConfig: ""
      "[spec.kubeConfig].metadata.namespace": ""  # Secrets of one name in two namespaces may lead to two clusters
    effect: each overwrites the other's release
GitRepository.source.toolkit.fluxcd.io OCIRepository.source.toolkit.fluxcd.io HelmRepository.source.toolkit.fluxcd.io Bucket.source.toolkit.fluxcd.io:
  references:
  - {at: spec.secretRef.name, to: Secret, built_in: [flux-system], effect: Flux fetches nothing}
ImagePolicy.image.toolkit.fluxcd.io:
  references:
  - at: spec.imageRepositoryRef.name
    to: ImageRepository.image.toolkit.fluxcd.io
    together: true
    effect: it selects no image
ImageUpdateAutomation.image.toolkit.fluxcd.io:
  references:
  - {at: spec.sourceRef.name, to: *sources, built_in: [flux-system], effect: no image is updated}
Alert.notification.toolkit.fluxcd.io:
  references:
  - {at: spec.providerRef.name, to: Provider.notification.toolkit.fluxcd.io, together: true, effect: nothing is sent}

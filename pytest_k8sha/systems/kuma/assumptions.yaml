system: Kuma
source: https://raw.githubusercontent.com/kumahq/kuma/00c6087bf394741cfa3ce2fbab9dc388c9fa162e/deployments/charts/kuma/crds/kuma.io_meshtrafficpermissions.yaml
versions: []
groups:
- kuma.io
page: network-isolation.md
read: the names of MeshTrafficPermissions
assumed:
  policies:
    is: MeshTrafficPermission
    says: restricts inbound traffic; it is namespaced, but its `targetRef` can be the mesh
  no_proxy:
    is: kuma.io/sidecar-injection
    at: https://github.com/kumahq/kuma/pull/607
    says: a pod with the value "disabled" gets no proxy
not_judged:
- the selectors and rules of its policies

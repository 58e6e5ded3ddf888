# Two kind clusters with Chaos Mesh. Each gets two tenants from the template in tenant/.
clusters:
  east:
    provider: kind
    nodes: 1
    tenants: [{template: tenant}, {template: tenant}]
    chaos_mesh: true
  west:
    provider: kind
    nodes: 1
    subnet: 1
    tenants: [{template: tenant}, {template: tenant}]
    chaos_mesh: true

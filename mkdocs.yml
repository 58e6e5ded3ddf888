# The manual as a site. `mkdocs serve` shows it; `mkdocs build --strict` fails on a broken link or an unlisted page.
site_name: pytest-k8sha
site_description: Verify tenant isolation, availability, failover and restores on Kubernetes clusters.
site_dir: build/site
use_directory_urls: false  # the built pages also open from a folder

# The site loads nothing from other hosts: no web fonts, analytics or repository statistics.
theme:
  name: material
  font: false
  features:
  - content.code.copy
  - navigation.footer
  - navigation.sections
  - navigation.tabs
  - search.highlight
  palette:
  - {media: "(prefers-color-scheme: light)", scheme: default}
  - {media: "(prefers-color-scheme: dark)", scheme: slate}

plugins:
- search

markdown_extensions:
- pymdownx.highlight
- pymdownx.superfences
- toc:
    permalink: true
    slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # the same anchors as on GitHub

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# After the start come the three use cases, and then the four questions.
nav:
- Start:
  - Overview: index.md
  - installing.md
  - upgrading.md
  - troubleshooting.md
- Use cases:
  - Tests in CI:
    - writing-tests.md
    - charts.md
    - dependencies.md
    - lint.md
    - ci.md
  - Production:
    - tutorial.md
    - production.md
    - permissions.md
    - problems.md
    - reports.md
    - nightly.md
    - whatif.md
    - twins.md
  - Drills and audits:
    - drills.md
    - business-continuity.md
    - audit-evidence.md
- Four questions:
  - Are the tenants isolated?:
    - tenancy-models.md
    - tenant-isolation.md
    - network-isolation.md
  - Does it survive a lost node or zone?:
    - availability.md
    - fault-injection.md
    - chaos-mesh.md
    - control-plane.md
    - databases.md
    - network-infrastructure.md
    - service-meshes.md
  - Would the standby take over?:
    - failover.md
    - multi-cluster.md
    - monitoring.md
  - Would the data come back?:
    - backups.md
    - storage.md
- Extending:
  - Writing checks: writing-checks.md
  - Supporting another system: writing-systems.md
  - extension-interfaces.md
  - Architecture: architecture.md
  - Design decisions: design-decisions.md
- Reference:
  - Options and commands: options.md
  - Python API: api.md
  - Checks: checks.md
  - Detection matrix: matrix.md
  - Supported systems: systems.md
  - Lint rules: lint-rules.md
  - Chaos Mesh lint rules: chaos-lint.md
  - input-files.md
  - performance.md
  - glossary.md

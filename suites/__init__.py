"""The bundled suites. They are packages, because several have test files of the same name."""

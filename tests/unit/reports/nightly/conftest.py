from tests.unit.reports.nightly.test_nightly import site

__all__ = ["site"]

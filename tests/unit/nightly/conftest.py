from tests.unit.nightly.test_nightly import site

__all__ = ["site"]

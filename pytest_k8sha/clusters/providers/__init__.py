"""Cluster providers: one package or module each, behind one small Protocol (`base.Provider`)."""

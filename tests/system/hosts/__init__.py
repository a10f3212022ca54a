"""Tests on the imitated hosts of cluster/hosts. tests/soak runs them, with its function on_hosts."""

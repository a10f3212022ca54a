"""Tests on the imitated hosts of cluster/hosts. 'tests/soak hosts' and 'tests/soak sites' run them."""

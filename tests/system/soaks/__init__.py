"""The table of the soaks, and the runners of 'tests/soak release', 'search' and 'all'."""

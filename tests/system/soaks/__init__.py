"""The table of the soaks, and the runner of 'tests/soak all'."""

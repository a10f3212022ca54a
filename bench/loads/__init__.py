"""What the benchmarks share. `kit` is the kit of the tests' scripts, tests/system/kit.py."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/system"))
import kit

__all__ = ["kit"]

import runpy
from pathlib import Path

runpy.run_path(str(Path(__file__).resolve().parents[0] / "figures/trace_picture.py"), run_name="__main__")

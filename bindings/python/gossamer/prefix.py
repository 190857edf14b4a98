"""`python -m gossamer.prefix` prints the folder in which the wheel has the files for C, C++ and Fortran programs."""

import sys
from pathlib import Path

if __name__ == "__main__":
    folder = Path(__file__).resolve().parent
    if not (folder / "include").is_dir():
        sys.exit(f"{folder} has no headers, since pip has not installed it: ask pkg-config --variable=prefix gossamer")
    print(folder)

"""Writes the generated pages of docs/reference/: python3 tools/reference/write.py

The pages come from the Python sources, and from the `gossamer` command in build/release, or in the build that
GOSSAMER_BUILD names. The page on Fortran gets its list of the functions that the modules lack.
"""

import argparse
import difflib
import os
import pathlib
import sys

import command_page
import fortran_list
import python_page
import specs_page

SOURCES = pathlib.Path(__file__).resolve().parents[2]
SCRIPT = "tools/reference/write.py"
FORTRAN = "docs/fortran.md"


def pages(gossamer: pathlib.Path) -> dict[str, str]:
    """The text of each page, by its path from the top of the repository."""
    parts = {
        "specs": specs_page.parts(gossamer),
        "python": python_page.parts(SOURCES / "bindings/python"),
        "command": command_page.parts(gossamer),
    }
    notice = f"<!-- {SCRIPT} writes this page. Change the sources, and run that script. -->"
    whole = {f"docs/reference/{name}.md": "\n\n".join([notice, *each]) + "\n" for name, each in parts.items()}
    return whole | {FORTRAN: fortran_list.filled((SOURCES / FORTRAN).read_text(encoding="utf-8"), SOURCES)}


def differences(name: str, text: str) -> list[str]:
    path = SOURCES / name
    committed = path.read_text(encoding="utf-8") if path.exists() else ""
    return list(difflib.unified_diff(committed.splitlines(), text.splitlines(), name, "the sources", n=0, lineterm=""))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a page is out of date")
    check = parser.parse_args().check
    gossamer = pathlib.Path(os.environ.get("GOSSAMER_BUILD", SOURCES / "build/release")) / "tools/gossamer"
    if not gossamer.is_file():
        sys.exit(f"{gossamer} is missing: build the project, or set GOSSAMER_BUILD to the folder of a build")
    written = pages(gossamer)
    if not check:
        for name, text in written.items():
            (SOURCES / name).write_text(text, encoding="utf-8")
    elif stale := [line for name, text in written.items() for line in differences(name, text)]:
        sys.exit("\n".join([*stale, f"The reference is out of date. Build, and then run: python3 {SCRIPT}"]))


if __name__ == "__main__":
    main()

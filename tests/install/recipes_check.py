"""recipes_check.py CMakeCache.txt: the recipes below packaging/ have the version and the options of CMakeLists.txt.

The recipes also have the licences of all dependencies, and leave out the assertions.
"""

import re
import sys
from pathlib import Path

packaging = Path(__file__).parents[2] / "packaging"
cache = dict(re.findall(r"^(\w+):\w+=(.*)$", Path(sys.argv[1]).read_text(), re.MULTILINE))
spack = (packaging / "spack/package.py").read_text()
wrong = []

versions = {
    "debian/changelog": r"^gossamer \(([\d.]+)-",
    "conda/recipe.yaml": r'version: "(.*)"',
    "spack/package.py": r' version\("(.*)"\)',
    "../fpm.toml": r'^version = "(.*)"',
    "../pyproject.toml": r'^version = "(.*)"',
}
for name, pattern in versions.items():
    recipe = (packaging / name).read_text()
    version = re.search(pattern, recipe, re.MULTILINE)[1]
    if version != cache["CMAKE_PROJECT_VERSION"]:
        wrong.append(f"{name} is for {version}, CMakeLists.txt for {cache['CMAKE_PROJECT_VERSION']}")

for name in ("debian/rules", "conda/recipe.yaml", "spack/package.py"):
    options = set(re.findall(r"(?:GOSSAMER_[A-Z_]+|BUILD_TESTING)\b", (packaging / name).read_text()))
    if not options:
        wrong.append(f"{name} sets no option")
    wrong += [f"{name} sets {option}, which CMakeLists.txt does not have" for option in sorted(options - cache.keys())]

compile(spack, "spack/package.py", "exec")
variants = set(re.findall(r'\bvariant\("(\w+)"', spack))
used = set(re.findall(r'define_from_variant\("\w+", "(\w+)"\)', spack)) | set(re.findall(r'"[+~](\w+)"', spack))
wrong += [f"spack/package.py uses the variant {name} without declaring it" for name in sorted(used - variants)]

root = packaging.parent
for name in ("debian/rules", "conda/recipe.yaml", "spack/package.py", "../pyproject.toml", "../scripts/install.sh",
             "../scripts/packaging/wheel.sh"):
    if re.search("GOSSAMER_ASSERTIONS|--preset|(configure|build) release", (packaging / name).read_text()):
        wrong.append(f"{name} builds with assertions")

notice = (root / "licenses/NOTICE.txt").read_text().splitlines()
projects, licences, texts, *_ = zip(*[map(str.strip, line.split("|")) for line in notice if "https://" in line])
wrong += [f"licenses/{text} is missing" for text in texts if not (root / "licenses" / text).is_file()]
found = re.findall(r"(?:pkg_check_modules|find_package)\((\w+)", (root / "cmake/dependencies.cmake").read_text())
for name in sorted({*found, "XLA"} - {"PkgConfig", "Threads"}):
    if name.lower().removesuffix("3") not in " ".join(projects).lower():
        wrong.append(f"licenses/NOTICE.txt lacks {name}")
for name in ("conda/recipe.yaml", "../pyproject.toml"):
    expression = re.search(r'^ *license(?::| =) "?([^"\n]*)', (packaging / name).read_text(), re.MULTILINE)[1]
    if set(expression.split(" AND ")) != {"BSD-3-Clause", *licences}:
        wrong.append(f"{name} declares {expression}, but licenses/NOTICE.txt has {sorted(set(licences))}")

sys.exit("\n".join(wrong) or 0)

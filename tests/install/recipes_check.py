"""recipes_check.py CMakeCache.txt: the recipes below packaging/ have the version and the options of CMakeLists.txt."""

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

sys.exit("\n".join(wrong) or 0)

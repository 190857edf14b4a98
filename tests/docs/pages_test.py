"""Does the check of the pages find what is wrong with them?"""

import unittest
import unittest.mock

import check_pages
import pages
import shell


class Mistakes(unittest.TestCase):
    def failures(self, text: str) -> list[str]:
        """Of a page, without the name of the page. Commands print themselves, and `false` fails."""

        def run(command: str) -> str:
            if command == "false\n":
                raise shell.Failed("false failed")
            return command

        page = pages.Page("docs/page.md", text)
        commands = unittest.mock.Mock(run=run, run_program=lambda text, suffix: run(text))
        commands.folder.__truediv__ = lambda folder, name: unittest.mock.Mock()
        check_pages.Run(page, commands).blocks()
        return [failure.removeprefix("docs/page.md:") for failure in page.failures]

    def expect(self, text: str, *failures: str) -> None:
        found = self.failures(text)
        self.assertEqual(len(found), len(failures), found)
        for expected, failure in zip(failures, found, strict=True):
            self.assertIn(expected, failure)

    def test_commands(self) -> None:
        self.expect("```sh\necho 1 ms\n```\n\n```text\necho 1  ms\n```\n")
        self.expect("```sh\na\nb\nc\n```\n```text\na\n…\nc\n```\n")
        self.expect("```sh\necho 1 ms\n```\n\n```text\necho 1 s\n```\n", "5: the commands above print something else")
        self.expect("```sh\nfalse\n```\n```text\nwhatever\n```\n", "1: false failed")
        self.expect("```text\nno command\n```\n", "1: `text` is what the `sh` block just above prints")

    def test_numbers(self) -> None:
        def page(printed: str, mark: str, expected: str) -> str:
            return f"```sh\n{printed}\n```\n{mark}\n```text\n{expected}\n```\n"

        other = "5: the commands above print other numbers"
        self.expect(page("3.90 MB", "", "23.44 MB"), other)
        self.expect(page("3.90 MB in -2.5e-3 s", "<!-- varies: 7 -->", "3.90 MB in 7 s"))
        self.expect(page("3.91 MB in 8 s", "<!-- varies: 7 -->", "3.90 MB in 7 s"), other)
        self.expect(page("17 MB in 8 s", "<!-- varies: 7 -->", "27 MB in 7 s"), other)
        self.expect(page("UCX 1.20.0, TLS", "<!-- varies: 1.13.1 -->", "UCX 1.13.1, TLS"))
        self.expect(page("int4 in 9 s", "<!-- varies: 8 -->", "int8 in 8 s"), "5: the commands above print something")
        self.expect(page("in nan s", "<!-- varies: 8 -->", "in 8 s"), "5: the commands above print something else")
        self.expect(page("in 8 s", "<!-- varies: 9 -->", "in 8 s"), "4: “varies” names 9, which is no number")
        self.expect(page("in 8 s", "<!-- varies: 8 -->\n", "in 8 s"), "4: “varies” is for a block")

    def test_marks(self) -> None:
        self.expect("<!-- not run: needs root -->\n```sh\nfalse\n```\n```text\nwhatever\n```\n")
        self.expect("<!-- not run: -->\n```sh\nfalse\n```\n", "1: say why")
        self.expect("<!-- not run: needs root -->\n\n```sh\necho\n```\n", "1: “not run” is for a block")

    def test_excerpts(self) -> None:
        def page(text: str, path: str = "tests/docs/pages_test.py") -> str:
            return f"<!-- from: {path} -->\n```python\n{text}\n```\n"

        self.expect(page("import check_pages\nimport pages"))
        self.expect(page("import check_pages\n…\nunittest.main()"))
        self.expect(page("import check_pages\nimport shell"), "1: tests/docs/pages_test.py does not have the lines")
        self.expect(page("import pages\n…\nimport check_pages"), "does not have the lines")
        self.expect(page("import page"), "does not have the lines")
        self.expect(page("import pages", "nowhere.py"), "1: there is no file “nowhere.py”")

    def test_languages(self) -> None:
        self.expect("```\nwhat is this?\n```\n", "1: “” is none of the languages that are run")
        self.expect("```yaml\nkind: Job\n```\n", "1: “yaml” is none")

    def test_files(self) -> None:
        self.expect("```c\n/* mean.c */\n```\n```sh\nmpicc mean.c\n```\n")
        self.expect("```cmake\n# CMakeLists.txt\n```\n```sh\ncmake -B build\n```\n")
        self.expect("```c\n/* mean.c */\n```\n```sh\nmpicc other.c\n```\n", "1: no command that is run uses mean.c")

    def test_fragments(self) -> None:
        page = "# Page\n## Sums, and `topk`!\n```c\ngoss_wait(&request);\n```\n"
        self.expect(page, "3: name the file in a comment in the first line")
        with unittest.mock.patch.object(pages.pathlib.Path, "exists", lambda path: True):
            for program, failures in {
                "int main() {\n  EXAMPLE\n}\n": [],
                "int main() {}\n": ["has 0 lines EXAMPLE for 1 blocks"],
                "false\n": ["has 0"],
            }.items():
                with unittest.mock.patch.object(pages.pathlib.Path, "read_text", lambda path, text=program: text):
                    self.expect(page, *failures)
        (program,) = pages.Page("docs/codecs/page.md", page).fragments()
        self.assertEqual(program.name, "codecs-page.sums_and_topk.c")

    def test_long_lines(self) -> None:
        self.expect(f"{'x ' * 61}\n| {'x ' * 61}\n", "1: fill lines")


if __name__ == "__main__":
    unittest.main()

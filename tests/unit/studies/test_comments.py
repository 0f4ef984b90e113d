"""A study notices every edit of a file, except edits of comments, docstrings and layout."""

import pytest

from lab.studies.comments import read_without_comments

PYTHON = 'def rate(pods):\n    """Return lines per second."""\n    return pods * 0  # chosen\n'
YAML = "# The broker.\nport: 9092\nscript: |\n  # start\n  run\n"


@pytest.mark.parametrize(
    ("name", "text", "old", "new", "is_same"),
    [
        ("a.py", PYTHON, "chosen", "measured", True),
        ("a.py", PYTHON, "Return lines", "Count lines", True),
        ("a.py", PYTHON, "pods * 0", "(\n        pods * 0\n    )", True),
        ("a.py", PYTHON, "* 0", "* 1", False),
        ("a.py", PYTHON, "* 0", "* 0.0", False),
        ("a.py", PYTHON, "* 0", "* None", False),
        ("a.py", PYTHON, "* 0", "+ 0", False),
        ("a.py", "def (", "(", "((", False),
        ("a.yaml", YAML, "The broker", "Kafka", True),
        ("a.yaml", YAML, "port: 9092", "\nport:   9092  # plain text", True),
        ("a.yaml", YAML, "9092", "'9092'", False),
        ("a.yaml", YAML, "9092", "!port 9092", False),
        ("a.yaml", YAML, "# start", "# stop", False),
        ("a.yaml", "a: [", "[", "[[", False),
        ("a.conf", "# one\n", "one", "two", False),
    ],
)
def test_only_edits_of_the_content_count(tmp_path, name, text, old, new, is_same):
    (file := tmp_path / name).write_text(text)
    before = read_without_comments(file)
    file.write_text(text.replace(old, new))
    assert (read_without_comments(file) == before) == is_same

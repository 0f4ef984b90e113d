"""Text fits the width of a screen without losing a word, and a wrapped command can be pasted."""

import pickle
import shlex

from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core import screen
from lab.core.errors import Command, Refused, commands_in, edit_message

WORDS = st.lists(st.text("abc-/.é", min_size=1, max_size=12), max_size=60)


@settings(derandomize=True, max_examples=50)
@given(WORDS)
def test_wrapped_text_keeps_every_word_whole(words):
    lines = screen.wrap("  " + " ".join(words), columns=30)
    assert " ".join(lines).split() == words
    assert all(len(line) <= 30 and line.startswith("  ") for line in lines)


def test_a_command_at_the_end_of_a_line_can_be_pasted():
    command = "lab shipper fix 'my  chart.yaml' -f values/production.yaml --thorough --from runs/20260101T120000Z-shipper-test"
    intro, *lines = screen.wrap("To make a patch: " + Command(command), columns=60)
    assert intro == "To make a patch:"
    assert max(map(len, lines)) <= 60
    assert shlex.split("\n".join(lines).replace("\\\n", "")) == shlex.split(command)


def test_a_command_in_the_middle_of_a_line_can_be_pasted():
    annotate = Command("kubectl annotate --overwrite node first second lab/tolerate=gpu")
    remove = Command("kubectl taint node first gpu-")
    text = "to tolerate: " + annotate + "; or to remove: " + remove
    shown = " ".join(
        "\n".join(screen.wrap(text, columns=50)).replace("\\\n", "").replace("\n", " | ").split()
    )
    assert (
        shown
        == "to tolerate: | kubectl annotate --overwrite node first second lab/tolerate=gpu; | or to remove: kubectl taint node first gpu-"
    )


def test_an_error_keeps_its_command_when_it_is_edited_or_sent_to_another_process():
    advice = edit_message(lambda text: text.replace("pw", "***"), "run " + Command("helm -p pw"))
    error = pickle.loads(pickle.dumps(Refused("log in", "no luck", advice)))
    assert str(error) == "could not log in\n  cause: no luck\n  try: run helm -p ***"
    assert commands_in(error.message) == ("helm -p ***",)


def test_a_sentence_that_starts_with_a_command_gets_no_backslash():
    assert "\\" not in "".join(
        screen.wrap("lab status shows what is left, and then lab down removes it", columns=30)
    )
    assert "\\" not in "".join(
        screen.wrap("try: make the folder of this run writable for everyone", columns=30)
    )


def test_a_wide_table_wraps_its_widest_cells():
    assert screen.table([["name", "text"], ["a", "one two three four"], ["b"]], "  ", 18) == [
        "  name  text",
        "  a     one two",
        "        three four",
        "  b",
    ]


def test_what_is_left_out_is_marked():
    assert screen.shorten("one two three, four five", 16) == "one two three…"
    assert screen.shorten("x" * 20, 5) == "xxxx…"
    assert screen.first_lines(["a", "b"], 2) == ["a", "b"]
    assert screen.first_lines(["a", "b", "c"], 2) == [
        "a",
        "  … 2 more lines; --verbose prints them",
    ]

"""Lets the editors work on Unix line ends, and gives the result the line ends and the byte order mark of the original."""

from lab.shippers.fixes.text.trees import changed_ranges

_BOM = "\ufeff"


def to_unix(text: str) -> str:
    """Return a text with Unix line ends and without a byte order mark."""
    return text.removeprefix(_BOM).replace("\r\n", "\n")


def like_original(original: str, edited: str) -> str:
    """Return an edited text in which the unchanged lines end as in the original, and the others as most of its lines do."""
    mark, windows, total = _BOM if original.startswith(_BOM) else "", original.count("\r\n"), original.count("\n")
    usual = "\r\n" if 2 * windows > total else "\n"
    if windows in (0, total):
        return mark + edited.replace("\n", usual)
    lines = [f"{line}\n" for line in original.removeprefix(_BOM).split("\n")[:-1]]
    *new, last = edited.split("\n")
    for start, end, new_start, new_end in reversed(changed_ranges(to_unix(original).split("\n")[:-1], new)):
        lines[start:end] = [line + usual for line in new[new_start:new_end]]
    return mark + "".join(lines) + last

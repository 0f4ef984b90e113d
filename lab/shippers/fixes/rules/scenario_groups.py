"""Groups the scenarios of a shipper test in which the same cause loses lines.

A *scenario* is one fault that the test injects while pods log, such as an outage of the server. A
fix names the scenarios in which it can help, and most fixes name one of these groups.
"""

UPDATES_WITHOUT_OUTAGE = ("rolling-update", "update-full-log")
"""The shipper's pod is replaced while the destination works."""

UPDATES_WITH_DELETED_LOGS = ("backlog-then-update", "deleted-pods-then-update")
"""The pod is replaced in an outage, after the files of some waiting lines have been deleted."""

UPDATES_IN_OUTAGE = ("update-in-outage", *UPDATES_WITH_DELETED_LOGS)
"""The pod is replaced while lines wait for the destination, whether or not their files remain."""

RESTARTS = (*UPDATES_WITHOUT_OUTAGE, "kill-in-outage", *UPDATES_IN_OUTAGE)
"""The shipper's process ends, and with it whatever it held in memory."""

FULL_BUFFER = ("backlog", "deleted-pods")
"""In an outage, more lines wait than a default buffer holds, or their files are deleted."""

OUTAGES = (
    "outage",
    "refused",
    "flapping",
    "dead-output",
    *FULL_BUFFER,
    "kill-in-outage",
    *UPDATES_IN_OUTAGE,
)
"""The destination cannot be reached for a while."""

REJECTIONS = ("status-429", "status-500", "status-503", "login-refused", "bulk-fails-in-part")
"""The destination answers, but with an error."""

NEW_FILES = (
    "short-lived-pods",
    "fast-rotation",
    "container-crash",
    "pod-replaced",
    *FULL_BUFFER,
    *UPDATES_WITH_DELETED_LOGS,
)
"""A log file may be gone before the shipper has noticed it."""

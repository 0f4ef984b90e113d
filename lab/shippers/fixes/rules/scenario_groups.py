"""Groups the scenarios in which the same cause loses lines."""

UPDATES = ("rolling-update", "update-full-log")
UPDATES_IN_OUTAGE = ("update-in-outage", "backlog-then-update", "deleted-pods-then-update")
RESTARTS = (*UPDATES, "kill-in-outage", *UPDATES_IN_OUTAGE)
FULL_BUFFER = ("backlog", "deleted-pods")
OUTAGES = ("outage", "refused", "flapping", "dead-output", *FULL_BUFFER, "kill-in-outage", *UPDATES_IN_OUTAGE)
REJECTIONS = ("status-429", "status-500", "status-503", "login-refused", "bulk-fails-in-part")
NEW_FILES = ("short-lived-pods", "fast-rotation", "container-crash", "pod-replaced", *FULL_BUFFER, *UPDATES_IN_OUTAGE[1:])

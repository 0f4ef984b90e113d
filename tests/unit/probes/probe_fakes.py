"""Provides helpers for the probe tests. A fake client is a `SimpleNamespace` of the functions that the probe calls."""


def ignore(*_):
    """Discard an event."""


class Events(list):
    """Acts as `emit`, and stores the values of each event as one line."""

    def __call__(self, kind, fields):
        self.append(" ".join(map(str, [kind, *fields.values()])).strip())


def answers(*results):
    """Return a function that returns one result after the other. A result that is a function is called."""
    left = iter(results)
    return lambda *_, **__: result() if callable(result := next(left)) else result


def sampled(probe):
    """Take one sample, and return each value or reason by series and target."""
    return {
        f"{reading.series} {reading.target}": reading.reason
        if reading.value is None
        else reading.value
        for reading in probe.sample()
    }


def over_time(probe, clock, times, key):
    """Return one series and target from several samples, 2 s apart."""
    return [clock.sleep(2) or sampled(probe).get(key) for _ in range(times)]


def listed(kind, *objects):
    """Return a watch that has listed these objects."""
    watch = kind(None)
    watch.replace(objects, ignore)
    watch.problem = None
    return watch


def pod(name, node="n1", phase="Running", *, ready=True, disruption="", reason="", **metadata):
    """Return a pod as the API server sends it."""
    conditions = [
        {"type": "Ready", "status": str(ready)},
        {"type": "DisruptionTarget", "status": str(bool(disruption)), "reason": disruption},
    ]
    status = {
        "phase": phase,
        "conditions": conditions,
        "reason": reason,
        "containerStatuses": [{"containerID": f"docker://of-{name}"}],
    }
    return {
        "metadata": {"name": name, "uid": name, "resourceVersion": "1", **metadata},
        "spec": {"nodeName": node},
        "status": status,
    }

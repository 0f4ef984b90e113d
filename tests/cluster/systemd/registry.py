"""Makes the stand-ins for the official images, and serves them in a box.

`.venv/bin/python -m tests.cluster.systemd.registry` only makes them, from the images that this machine has built. The lab may be up.
"""

from lab.clusters.kind import engine
from lab.images import build, pull
from lab.images.schedule import missing_parts
from lab.live.console import terminal
from tests.cluster.command import wait_for
from tests.support import stand_ins

ADDRESS = "127.0.0.1:5000"


def ensure_stand_ins(progress):
    """Make the stand-ins that are missing or outdated. This starts the host's engine, and builds the images that it lacks."""
    engine.ensure_engine(progress)
    assert not pull.pulled_parts(), (
        "stand-ins are made of built images: run `lab images build` first"
    )
    if missing_parts(build.default_parts()):
        build.build_all(progress)
    with stand_ins.serving(progress):
        pass


def serve_in(box):
    """Serve the stand-ins on the box's loopback, and make them the registry of its user."""
    box.serve(stand_ins.registry_command(ADDRESS))
    wait_for(
        lambda: ADDRESS in box.as_root("ss", "--listening", "--tcp", "--numeric"),
        stand_ins.REGISTRY_S_MAX,
    )
    box.variables[pull.REGISTRY_VARIABLE] = ADDRESS


if __name__ == "__main__":
    ensure_stand_ins(terminal())

"""Adds failures of the platform, and trouble of the machine, to a made-up run."""

from tests.support.histories import APP_NODES, END, STEADY, between, constant

CAP_CORES = 0.2


def lose_node(story, lost_s, ready_s=None, node=APP_NODES[4]):
    """Fire link 3."""
    story.add(lost_s, "node", node=node, ready="Unknown")
    return story.add(ready_s, "node", node=node, ready="True") if ready_s else story


def slow_consul(story, span_s):
    """Fire link 6, which recovers about 20 s after the period."""
    return story.during("agent_read_ms", "agents", span_s, 5000, 5).during(
        "consul_read_ms", "servers", span_s, 5000, 5
    )


def stop_vault(story, span_s):
    """Fire link 7 in a story that has the platform's samples."""
    return story.during("vault_health_code", "vault-0", span_s, 503, 200, every_s=2)


def with_settings(story, **settings):
    """Store the settings with which the preparation ended."""
    return story.add(STEADY - 1, "phase", phase="prepare", state="end", settings=settings)


def with_load(story, rate_per_s):
    """Record that the users began to send at this rate."""
    story.add(STEADY, "locust", change="start", profile="steady")
    return story.asking(
        workload={**story.history().header["experiment"]["workload"], "requests_per_s": rate_per_s}
    )


def with_caps(story):
    """Give each app node a cap, of which it uses 45 %, and pin it to core 1."""
    limits = {node: {"cpus": [1], "cap_cores": CAP_CORES} for node in APP_NODES}
    return with_settings(story, machine_check={"nodes": limits}, caps={"app_cap_cores": CAP_CORES})


def wait_for_core(story, span_s, nodes=APP_NODES, wait_share=0.9):
    """Let these nodes wait for a core in the period."""
    for node in APP_NODES:
        story.during(
            "node_core_wait_ratio",
            node,
            span_s,
            wait_share if node in nodes else 0.05,
            0.05,
            every_s=2,
        )
    return story


def fill_cores(story, span_s, target="host"):
    """Leave no CPU of this target idle in the period."""
    for name in ("host", "cpu0", "cpu1"):
        story.during(
            "host_idle_ratio", name, span_s, 0.01 if name == target else 0.3, 0.3, every_s=2
        )
    return story


def at_speed(story, factor, span_s=(51, END), cores="host"):
    """Make the machine this many times as fast in the period."""
    return story.series("host_work_ms", cores, between(*span_s, constant(4 / factor), constant(4)))

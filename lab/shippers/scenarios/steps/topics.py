"""Has the step that deletes the shippers' topics.

The step affects all nodes, so its scenario gets a round of its own. Earlier lines go with the
topics, so it must be the first step.
"""

from lab.deployments.destinations.destination import HasTopics
from lab.deployments.destinations.servers import Feature
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step

TIMEOUT_S = 20.0


class RecreateTopics(Step):
    """The shipper's topics are deleted, and created again 3 s later.
    This must be the first step.
    """

    name = "recreate-topics"
    action_s = 3.0  # The topics are gone for this long.
    seconds: Seconds = 10.0  # The pod then writes for this long into the new topics.

    @property
    def needs(self) -> Feature:
        return "topics"

    def run(self, context: ScenarioContext) -> Running:
        # Because of `needs`, the step runs only if a destination has topics.
        servers = context.testbed.destinations
        server = next(server for server in servers if isinstance(server, HasTopics))
        old_id_by_topic = server.topic_ids()

        def old_topics_are_gone() -> bool:
            # A topic that Kafka has created again in the meantime has a new id.
            return set(old_id_by_topic.items()).isdisjoint(server.topic_ids().items())

        def all_topics_exist() -> bool:
            return old_id_by_topic.keys() <= server.topic_ids().keys()

        server.delete_topics(list(old_id_by_topic))
        context.observer.mark("Topic deleted")
        deleted = yield from context.wait_for(old_topics_are_gone, TIMEOUT_S)
        context.write()  # The pod begins to write while the topics are gone.
        yield from context.sleep(self.action_s)

        server.create_topics(list(old_id_by_topic))
        created = yield from context.wait_for(all_topics_exist, TIMEOUT_S)
        yield from context.sleep(self.seconds)

        if old_id_by_topic and deleted and created:
            return Proof(happened=True, evidence="The server reports a new id for each topic.")
        evidence = f"The server did not delete and create the topics within {TIMEOUT_S:g} s."
        return Proof(happened=False, evidence=evidence)

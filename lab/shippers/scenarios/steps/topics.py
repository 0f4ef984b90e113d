"""Has the step that deletes the shippers' topics. It affects all nodes, and earlier lines go with the topic."""

from lab.logs.destinations.destination import Recreatable
from lab.logs.destinations.servers import Feature
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step

TIMEOUT_S = 20.0


class RecreateTopics(Step):
    """The shipper's topics are deleted, and created again 3 s later. This must be the first step."""

    name = "recreate-topics"
    action_s = 3.0
    seconds: Seconds = 10.0

    @property
    def needs(self) -> Feature:
        return "topics"

    def run(self, context: ScenarioContext) -> Running:
        server = next(one for one in context.testbed.destinations if isinstance(one, Recreatable))
        old = server.topic_ids()
        server.delete_topics(list(old))
        context.observer.mark("Topic deleted")
        deleted = yield from context.wait_for(lambda: not old.items() & server.topic_ids().items(), TIMEOUT_S)
        context.write()
        yield from context.sleep(self.action_s)
        server.create_topics(list(old))
        created = yield from context.wait_for(lambda: old.keys() <= server.topic_ids().keys(), TIMEOUT_S)
        yield from context.sleep(self.seconds)
        if old and deleted and created:
            return Proof(happened=True, evidence="The server reports a new id for each topic.")
        return Proof(happened=False, evidence=f"The server did not delete and create the topics within {TIMEOUT_S:g} s.")

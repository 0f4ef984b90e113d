"""Deletes the shippers' topics and creates them again. Only the lines after the deletion count, since earlier ones go with the topic."""

from lab.shippers.destinations.destination import Recreatable
from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

ABSENT_S, AFTER_S = 3.0, 10.0
KAFKA_TIMEOUT_S = 20.0


def _run(context: ScenarioContext) -> Steps:
    testbed = next(one for one in context.testbed.destinations if isinstance(one, Recreatable))
    old = testbed.topic_ids()
    testbed.delete_topics(list(old))
    context.mark("Topic deleted")
    deleted = yield from context.wait_for(lambda: not old.items() & testbed.topic_ids().items(), KAFKA_TIMEOUT_S)
    context.write()
    yield from context.sleep(ABSENT_S)
    testbed.create_topics(list(old))
    created = yield from context.wait_for(lambda: old.keys() <= testbed.topic_ids().keys(), KAFKA_TIMEOUT_S)
    yield from context.sleep(AFTER_S)
    if old and deleted and created:
        return Proof(happened=True, evidence="Kafka reports a new id for each topic.")
    return Proof(happened=False, evidence=f"Kafka did not delete and create the topics within {KAFKA_TIMEOUT_S:g} s.")


TOPIC_RECREATED = Scenario("topic-recreated", "The topic is deleted and created again", _run, ABSENT_S + AFTER_S, "changed")

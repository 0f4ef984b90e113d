"""Lists every fault and operator's action.

The unions are the types of an experiment's fields, from which its schema and the reference manual
are made. The dictionaries find a class by the name that experiments, histories and the ledger use.
To add a class, give it a file in this folder and add it to its union.
"""

from typing import Any, get_args

from lab.faults.add_cpu import AddAppCpu, AddConsulCpu
from lab.faults.churn_pods import ChurnPods
from lab.faults.cut_off_node import CutOffNode
from lab.faults.do_nothing import DoNothing
from lab.faults.fault import Fault
from lab.faults.flap_broker import FlapBroker
from lab.faults.freeze_node_shippers import FreezeNodeShippers
from lab.faults.kill_agents import KillAgents
from lab.faults.kill_consul_leader import KillConsulLeader
from lab.faults.kill_pod import KillPod
from lab.faults.kill_shipper import KillShipper
from lab.faults.line_writers import LineWriters
from lab.faults.new_gossip_key import NewGossipKey
from lab.faults.operator_action import OperatorAction
from lab.faults.partition_broker import PartitionBroker
from lab.faults.pause_agents import PauseAgents
from lab.faults.pause_broker import PauseBroker
from lab.faults.pause_proxy import PauseProxy
from lab.faults.pause_shippers import PauseShippers
from lab.faults.reject_requests import RejectRequests
from lab.faults.rolling_update import RollingUpdate
from lab.faults.scale_app import ScaleApp
from lab.faults.shed_queries import ShedQueries
from lab.faults.slow_network import SlowNetwork
from lab.faults.stop_broker import StopBroker
from lab.faults.stop_evictions import StopEvictions
from lab.faults.stop_node import StopNode
from lab.faults.stress_node import StressNode

AnyFault = (
    PauseBroker
    | FlapBroker
    | PartitionBroker
    | KillAgents
    | PauseAgents
    | ChurnPods
    | StressNode
    | StopBroker
    | KillShipper
    | RollingUpdate
    | StopNode
    | KillConsulLeader
    | KillPod
    | SlowNetwork
)

AnyOperatorAction = (
    AddAppCpu
    | AddConsulCpu
    | StopEvictions
    | PauseShippers
    | ScaleApp
    | ShedQueries
    | NewGossipKey
    | DoNothing
)

_AnyShipperTestFault = LineWriters | CutOffNode | FreezeNodeShippers | PauseProxy | RejectRequests


def _classes_by_name(union: Any, name_field: str) -> dict[str, Any]:
    """Map the name of each class in a union to the class, as in {"pause-broker": PauseBroker}."""
    classes_by_name = {}
    for model in get_args(union):
        # A class states its name as the type of a field, as in `fault: Literal["pause-broker"]`.
        name = get_args(model.model_fields[name_field].annotation)[0]
        classes_by_name[name] = model
    return classes_by_name


FAULTS: dict[str, type[Fault]] = _classes_by_name(AnyFault, "fault")
OPERATOR_ACTIONS: dict[str, type[OperatorAction]] = _classes_by_name(AnyOperatorAction, "action")

SHIPPER_TEST_FAULTS: dict[str, type[Fault]] = _classes_by_name(_AnyShipperTestFault, "fault")
"""Only a shipper test injects these faults. The ledger has them like any other, but an experiment
cannot name them."""

"""Lists every fault, remedy and operator's action. To add one, create a file in this folder and add its class here."""

from typing import Any, get_args

from lab.faults.add_cpu import AddAppCpu, AddConsulCpu
from lab.faults.churn_pods import ChurnPods
from lab.faults.cut_off_node import CutOffNode
from lab.faults.do_nothing import DoNothing
from lab.faults.fault import Action, Fault, Remedy
from lab.faults.flap_broker import FlapBroker
from lab.faults.freeze_node_shippers import FreezeNodeShippers
from lab.faults.kill_agents import KillAgents
from lab.faults.kill_consul_leader import KillConsulLeader
from lab.faults.kill_pod import KillPod
from lab.faults.kill_shipper import KillShipper
from lab.faults.line_writers import LineWriters
from lab.faults.operator_action import OperatorAction
from lab.faults.partition_broker import PartitionBroker
from lab.faults.pause_agents import PauseAgents
from lab.faults.pause_broker import PauseBroker
from lab.faults.pause_proxy import PauseProxy
from lab.faults.pause_shippers import PauseShippers
from lab.faults.redeploy_agents import RedeployAgents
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
AnyRemedy = RedeployAgents
AnyOperatorAction = AddAppCpu | AddConsulCpu | StopEvictions | PauseShippers | ScaleApp | ShedQueries | DoNothing


def _classes_by_name(union: Any, field: str) -> dict[str, Any]:
    return {get_args(kind.model_fields[field].annotation)[0]: kind for kind in get_args(union) or [union]}


FAULTS: dict[str, type[Fault]] = _classes_by_name(AnyFault, "fault")
REMEDIES: dict[str, type[Remedy]] = _classes_by_name(AnyRemedy, "remedy")
ACTIONS: dict[str, type[Action]] = {**FAULTS, **REMEDIES}
SHIPPER_TEST_FAULTS: dict[str, type[Action]] = _classes_by_name(
    LineWriters | CutOffNode | FreezeNodeShippers | PauseProxy | RejectRequests, "fault"
)
"""Only a shipper test injects these. They are in the ledger like the others, but an experiment cannot name them."""
OPERATOR_ACTIONS: dict[str, type[OperatorAction]] = _classes_by_name(AnyOperatorAction, "action")

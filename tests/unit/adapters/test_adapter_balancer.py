"""Tests the balancer client against responses in the format of HAProxy 2.6."""

import pytest
from ruamel.yaml import YAML

from lab.adapters import balancer as adapter
from lab.adapters.balancer import Balancer
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable
from lab.core.paths import project

STATS = b"""# pxname,svname,qcur,status,check_status,last_chk,
app,app-1:app,0,UP,L7OK,Layer7 check passed,
app,app-2:app,0,UP 1/2,* L7TOUT,"Layer7 timeout, at step 1",
app,app-3:app,0,DOWN,L4CON,,
app,BACKEND,0,UP,,,
"""


@pytest.fixture
def balancer(server):
    return Balancer(Endpoints(balancer=server.port, balancer_stats=server.port), timeout_s=30)


def test_backends_have_their_catalog_names_and_health(server, balancer):
    server.routes["GET /stats;csv"] = (200, STATS)
    assert balancer.backends() == {"app-1:app": True, "app-2:app": True, "app-3:app": False}


def test_the_render_count_is_parsed(server, balancer):
    server.routes["GET /renders"] = (200, b"17\n")
    assert balancer.render_count() == 17


@pytest.mark.parametrize(
    ("path", "answer", "call", "cause"),
    [
        ("/stats;csv", b"# pxname,name\napp,a\n", Balancer.backends, "no column 'svname'"),
        ("/renders", b"", Balancer.render_count, "it answered ''"),
        ("/healthz", (503, b"no server is available"), Balancer.request_page, "status 503"),
    ],
)
def test_a_wrong_answer_is_a_failure(server, balancer, path, answer, call, cause):
    server.routes[f"GET {path}"] = answer
    with pytest.raises(Unavailable, match=cause):
        call(balancer)


@pytest.mark.parametrize(
    ("answer", "served"),
    [
        ((200, b"/canary/canary-7\n"), True),
        ((200, b"/canary/canary-6\n"), False),
        ((404, b""), False),
        ((503, b"none"), False),
    ],
)
def test_a_canary_is_served_only_if_the_response_names_it(server, balancer, answer, served):
    server.routes["GET /canary/canary-7"] = answer
    assert balancer.serves_canary("canary-7") is served


def test_the_canary_address_matches_its_service_manifest():
    spec = YAML(typ="safe").load((project() / "manifests/core/canary-service.yaml").read_text())[
        "spec"
    ]
    assert (spec["clusterIP"], spec["ports"][0]["port"]) == adapter.CANARY_ADDRESS

import threading

import pytest

from lab.core.errors import LabError, Refused
from lab.images import build, schedule
from lab.images.parts import Part, cached_result, stamp_path
from tests.support.fakes import FakeClock, FakeProgress


class PartFactory:
    """Creates parts that record the order in which they are built."""

    def __init__(self):
        self.made = []
        self.gone = set()
        self.failing = set()

    def part(self, name, *needs, **more):
        def make(context):
            if name in self.failing:
                raise LabError(f"make {name}", "told to fail")
            self.made.append(name)
            self.gone.discard(name)
            return {"name": name, "from": sorted(context.results)}

        return Part(name, make, lambda _: name not in self.gone, needs, **more)


@pytest.fixture
def factory():
    return PartFactory()


def make(parts):
    return schedule.build_parts(parts, FakeProgress(), FakeClock())


def test_parts_are_built_once_and_after_their_dependencies(factory):
    parts = [factory.part("image", "base"), factory.part("base")]
    assert make(parts) == make(parts)
    assert factory.made == ["base", "image"]
    assert schedule.missing_parts(parts) == []
    assert build.read_build_times_s() == {"base": 0.0, "image": 0.0}


def test_an_identical_rebuild_does_not_rebuild_dependents(factory):
    parts = [factory.part("base"), factory.part("image", "base")]
    make(parts)
    factory.gone = {"base"}
    make(parts)
    assert factory.made == ["base", "image", "base"]


def test_a_changed_recipe_remakes_the_part(factory, tmp_path):
    recipe = tmp_path / "recipe" / "deep" / "file"
    recipe.parent.mkdir(parents=True)
    recipe.write_text("FROM a")
    parts = [factory.part("base"), factory.part("image", "base", files=(tmp_path / "recipe",))]
    make(parts)
    recipe.write_text("FROM b")
    assert schedule.missing_parts(parts) == ["image"]


def test_a_failed_build_resumes_after_the_finished_parts(factory):
    parts = [factory.part("base"), factory.part("image", "base")]
    factory.failing = {"image"}
    with pytest.raises(LabError, match="told to fail"):
        make(parts)
    factory.failing = set()
    make(parts)
    assert factory.made == ["base", "image"]


def test_a_broken_stamp_counts_as_none(factory):
    part = factory.part("base")
    make([part])
    stamp_path("base").write_text('{"key": ')
    assert cached_result(part, {}) is None


def test_the_critical_path_starts_first(factory, monkeypatch):
    monkeypatch.setattr(schedule, "BUILD_WORKERS", 1)
    short, long = factory.part("short", expect_s=5), factory.part("long", expect_s=1)
    make([short, long, factory.part("node", "long", expect_s=50)])
    assert factory.made == ["long", "node", "short"]


def test_two_parts_are_made_at_the_same_time():
    both = threading.Barrier(2, timeout=60)
    parts = [
        Part(name, lambda _: {"waited": both.wait() >= 0}, lambda _: True) for name in ("a", "b")
    ]
    assert make(parts) == {"a": {"waited": True}, "b": {"waited": True}}


def test_tools_are_installed_only_for_what_has_to_be_made(factory, monkeypatch):
    asked = []
    monkeypatch.setattr(
        schedule.packages, "install_missing", lambda programs, progress: asked.append(programs)
    )
    parts = [factory.part("jars", tools=("mvn",)), factory.part("image", "jars")]
    make(parts)
    factory.gone = {"image"}
    make(parts)
    assert asked == [["mvn"], []]


def test_a_second_builder_at_the_same_time_is_refused(factory):
    with pytest.raises(Refused, match="another process"):
        make([Part("first", lambda _: make([factory.part("other")]), lambda _: True)])

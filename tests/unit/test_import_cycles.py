"""No module of lab/ imports itself through others. Imports inside functions and for type checking count too."""

from graphlib import TopologicalSorter

import grimp


def test_lab_has_no_import_cycle() -> None:
    graph = grimp.build_graph("lab", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert "lab.backends.simulator" in imports["lab.backends.dispatch"]
    TopologicalSorter(imports).prepare()  # The CycleError lists the modules of a cycle.

# This file defines the lab's tasks; `make` without a target lists them.
SHELL := /bin/bash
CACHE := $(patsubst ~/%,$(HOME)/%,$(or $(CASCADE_LAB_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/cascade-lab))
LAB   := .venv/bin/lab
EXPERIMENT ?= cascade
# The shell reads both from its environment, so that a name may hold spaces.
export EXPERIMENT RUN
# Scripts are found by their first line, because many have no extension.
SOURCES      := lab tests images loadtests manifests scripts .ci
PYTHON_FILES  = $(SOURCES) $(shell grep -rIlE '^.!/usr/bin/env python' scripts)
SHELL_FILES   = $(shell grep -rIlE '^.!.*[/ ](ba)?sh$$' $(SOURCES) --exclude='*.py' --exclude='*.yaml')
CORES         = $(shell getconf _NPROCESSORS_ONLN)
# Bytecode caching is forced on; otherwise each process would compile all tests again, which takes 7 s.
PARALLEL_PYTEST = PYTHONDONTWRITEBYTECODE= .venv/bin/pytest -q --dist loadfile

.DEFAULT_GOAL := help
.PHONY: help setup doctor images lab-up lab-down status cascade incident baseline sim run report judge heal calibrate docs test test-slow test-cluster test-cascade test-systemd timing lint check

## help: print this list
help:
	@sed -n 's/^## //p' $(MAKEFILE_LIST) | awk '{i=index($$0,": "); printf "  \033[1m%-14s\033[0m %s\n", substr($$0,1,i-1), substr($$0,i+2)}' | { if [ -t 1 ]; then cat; else sed 's/\x1b\[[0-9;]*m//g'; fi; }

## setup: install the locked Python packages into .venv, with the development tools (other targets install what they need)
setup: .venv/.ready
.venv/.ready: uv.lock pyproject.toml scripts/bootstrap
	@scripts/bootstrap "$(CACHE)"
	@touch $@ .venv/.runtime
# Running the lab needs no development tools, some of which have no wheels on all platforms. --inexact keeps them if they are installed.
.venv/.runtime: uv.lock pyproject.toml scripts/bootstrap
	@scripts/bootstrap "$(CACHE)" --no-dev --inexact
	@touch $@

## doctor: check this machine, and show how to fix what is missing
doctor: .venv/.runtime
	@$(LAB) doctor

## images: pull the images, or build them from package registries if no container registry answers
images: .venv/.runtime
	@$(LAB) images ensure

## lab-up: start Docker and the kind cluster with Kafka, Consul and the workload, unless they are running
lab-up: .venv/.runtime
	@$(LAB) up

## lab-down: remove the cluster, and undo what the lab changed on this machine; `lab down --all` also removes images and cache
lab-down: .venv/.runtime
	@$(LAB) down

## status: show the lab's clusters, active faults and leftovers on this machine
status: .venv/.runtime
	@$(LAB) status

## cascade: set up the lab, pause Kafka, measure the cascade until a minute after its last link, heal, and write the report; `make run` also watches for a recovery
cascade: .venv/.runtime
	@$(LAB) run cascade --stop-early

## incident: run the cascade until the gossip pool has stayed poisoned, cure it with a new gossip key, and watch the platform recover
incident: .venv/.runtime
	@$(LAB) run incident

## baseline: run the same load without a fault; no link may fire
baseline: .venv/.runtime
	@$(LAB) run baseline

## sim: simulate EXPERIMENT=name or path (default cascade); the first run compiles for about half a minute
sim: .venv/.runtime
	@$(LAB) run "$$EXPERIMENT" --world sim

## run: run EXPERIMENT=name or path (default cascade) on containers
run: .venv/.runtime
	@$(LAB) run "$$EXPERIMENT"

## report: write the report of RUN=folder again (default the last run)
report: .venv/.runtime
	@$(LAB) report $${RUN:+"$$RUN"}

## judge: judge RUN=folder again (default the last run)
judge: .venv/.runtime
	@$(LAB) judge $${RUN:+"$$RUN"}

## heal: heal the faults that a killed run left active
heal: .venv/.runtime
	@$(LAB) heal

## calibrate: measure this machine again, which the first run does by itself
calibrate: .venv/.runtime
	@$(LAB) calibrate

## test: run the quick tests, which need no network, root, Docker or other program
# Each process collects all tests, so more than four would save little time.
test: setup
	@$(PARALLEL_PYTEST) -n $(CORES) --maxprocesses 4 -m quick tests/unit tests/sim

## test-slow: run the tests that take long or need other programs, such as Chromium, helm and Prometheus, which it downloads
# It gets one process more than there are cores, because some tests wait for a terminal or a browser.
test-slow: setup
	@scripts/programs
	@scripts/readers "$(CACHE)"
	@$(PARALLEL_PYTEST) -n $$(($(CORES) + 1)) -m '(browser or slow) and not (cluster or timing or docs)'

## test-cluster: start the lab, run the tests on it, and remove it; QUICK=1 skips those that are long or depend on the machine's speed
test-cluster: setup
	@.venv/bin/pytest -v -m 'cluster and not systemd$(if $(QUICK), and not long)' --log-level=INFO --durations=12

## test-cascade: prove the collapse, a fix and the control on a new lab, and keep the runs in runs/
test-cascade: setup
	@.venv/bin/pytest -v --durations=6 tests/cluster/test_cascade.py

## test-systemd: remove the lab, and follow the README as a user without root in a box with systemd and cgroup v2; needs root
test-systemd: setup
	@.venv/bin/pytest -v --capture=no -m systemd --durations=12 tests/cluster/test_systemd.py

## timing: run the performance tests and the full validation of the simulated gossip pool; needs an idle machine
timing: setup
	@.venv/bin/pytest -q -m timing

## docs: build the documentation into site/, which opens without a server or a network
docs: setup
	@scripts/bootstrap "$(CACHE)" --inexact --group docs
	@NO_MKDOCS_2_WARNING=1 .venv/bin/mkdocs build --quiet --clean
	@.venv/bin/pytest -q -m docs tests/docs
	@echo "docs: site/index.html"

## lint: format the code and check its style and import rules, in seconds
lint: setup
	@.venv/bin/ruff format $(PYTHON_FILES)
	@.venv/bin/ruff check $(PYTHON_FILES)
	@.venv/bin/lint-imports

## check: check style, types, import rules and shell scripts, then run the tests and build the documentation
check: setup
	@.venv/bin/ruff check $(PYTHON_FILES)
	@.venv/bin/ruff format --check $(PYTHON_FILES)
	@printf '%s\n' linux darwin | xargs -P 2 -I {} .venv/bin/mypy --platform {} --cache-dir .mypy_cache/{}
	@.venv/bin/lint-imports
	@.venv/bin/shellcheck $(SHELL_FILES)
	@$(MAKE) --no-print-directory test test-slow docs

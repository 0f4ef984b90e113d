# Every task of the lab by name. `make` alone prints them.
SHELL := /bin/bash
CACHE := $(patsubst ~/%,$(HOME)/%,$(or $(CASCADE_LAB_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/cascade-lab))
LAB   := .venv/bin/lab
EXPERIMENT ?= cascade
RUN   ?= $(lastword $(sort $(wildcard runs/*)))
# The shell reads both from its environment, so that a name may hold spaces.
export EXPERIMENT RUN

.DEFAULT_GOAL := help
.PHONY: help setup doctor images lab-up lab-down status cascade baseline sim run report judge heal calibrate docs test test-cluster timing lint check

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

## doctor: what this machine can do, and what to run for what is missing
doctor: .venv/.runtime
	@$(LAB) doctor

## images: get every image, pulled where a registry answers, else built from package registries
images: .venv/.runtime
	@$(LAB) images ensure

## lab-up: engine, images and the kind cluster with Kafka, Consul and the workload; a second call changes nothing
lab-up: .venv/.runtime
	@$(LAB) up

## lab-down: remove the cluster, and undo what the lab changed on this machine; `lab down --all` also removes images and cache
lab-down: .venv/.runtime
	@$(LAB) down

## status: what of the lab is on this machine: clusters, open faults, leftovers
status: .venv/.runtime
	@$(LAB) status

## cascade: the whole story from a bare machine: set up, pause Kafka, flood, measure, heal, verdict, report
cascade: lab-up
	@$(LAB) run cascade

## baseline: the same load without a fault; nothing may fire
baseline: lab-up
	@$(LAB) run baseline

## sim: one experiment in the simulator, EXPERIMENT=name or path (default cascade); the first run compiles for about half a minute
sim: .venv/.runtime
	@$(LAB) run "$$EXPERIMENT" --world sim

## run: one experiment, EXPERIMENT=name or path (default cascade)
run: lab-up
	@$(LAB) run "$$EXPERIMENT"

## report: write the page of a run again, RUN=folder (default the last one)
report: .venv/.runtime
	@$(LAB) report "$$RUN"

## judge: judge a stored run again, RUN=folder (default the last one)
judge: .venv/.runtime
	@$(LAB) judge "$$RUN"

## heal: heal what a killed run left
heal: .venv/.runtime
	@$(LAB) heal

## calibrate: measure the steady use of a node and store the caps
calibrate: lab-up
	@$(LAB) calibrate

## test: every test that needs no cluster (ratios of times: make timing)
test: setup
	@scripts/programs
	@scripts/readers "$(CACHE)"
	@# One process more than cores, as some tests wait for a terminal or a browser.
	@# Python keeps what it compiles, even if the shell says otherwise: else each process compiles all tests again, which takes 7 s.
	@PYTHONDONTWRITEBYTECODE= PYTEST_XDIST_AUTO_NUM_WORKERS=$$(($$(getconf _NPROCESSORS_ONLN) + 1)) .venv/bin/pytest -q -n auto --dist loadfile -m 'not cluster and not timing and not docs'

## test-cluster: the tests on the real stack (brings the lab up, takes it down; QUICK=1 leaves out the long ones)
test-cluster: setup
	@.venv/bin/pytest -v -m 'cluster$(if $(QUICK), and not long)' --log-level=INFO --durations=12

## timing: the ratios of times that the lab promises, and the whole comparison of the simulator's pools; wants a quiet machine
timing: setup
	@.venv/bin/pytest -q -m timing

## docs: the documentation as a site in site/, which opens without a server or a network
docs: setup
	@"$(CACHE)/tools/bin/uv" sync --quiet --frozen --inexact --group docs
	@NO_MKDOCS_2_WARNING=1 .venv/bin/mkdocs build --quiet --clean
	@.venv/bin/pytest -q -m docs tests/docs
	@echo "docs: site/index.html"

## lint: format the code and check its style and import rules, in seconds
lint: setup
	@.venv/bin/ruff format lab tests images loadtests
	@.venv/bin/ruff check lab tests images loadtests scripts
	@.venv/bin/lint-imports

## check: style, types, contracts, shell scripts, then the tests and the documentation
check: setup
	@.venv/bin/ruff check lab tests images loadtests scripts
	@.venv/bin/ruff format --check lab tests images loadtests
	@.venv/bin/mypy
	@.venv/bin/mypy --platform darwin
	@.venv/bin/lint-imports
	@.venv/bin/shellcheck scripts/bootstrap scripts/compare-up scripts/newer-engine scripts/programs scripts/readers tests/cluster/engine-apart .ci/run manifests/factors/many-agents/agents.sh images/rsyslog/ship.sh
	@$(MAKE) --no-print-directory test docs

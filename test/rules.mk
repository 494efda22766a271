# Test programs and the targets that run them. Included by the Makefile.
#
#   REFERENCE=dir  real etcd's programs, for interop and bench (default build/reference; `make reference` builds them with Go)
#   FULL_SIZE=1    tests take their full sizes and numbers of seeds

# --- programs ---
# doctest's fast asserts compile a sixth faster. An exception inside one ends its test case, and not only the assert.
$(OUT)/obj/test/%.o $(OUT)/obj/unity/test/%.o: private SOURCE_FLAGS += -Itest -DDOCTEST_CONFIG_SUPER_FAST_ASSERTS
$(OUT)/obj/test/%.o $(OUT)/obj/unity/test/%.o: private LEVEL := $(COLD_LEVEL)
$(OUT)/obj/test/bench/%.o: private LEVEL := hot
DOCTEST_MAIN := $(OUT)/obj/test/unit/main.o

# One program has all unit and script tests, because each link takes seconds. It runs once for each folder.
UNIT := $(OUT)/test/unit
UNIT_FOLDERS := $(wildcard $(MODULES:%=test/unit/%) $(MODULES:%=test/script/%))
$(UNIT): $(DOCTEST_MAIN) $(call objects,$(UNIT_FOLDERS)) $(LEFT_OUT) $(if $(UNIT_MODULE),$(LIBS_$(UNIT_MODULE)),$(LIBS))
	$(link)
# `make unit-MOD` and `make script-MOD` build only what that module needs. The tests of these three start members.
$(foreach m,datadir offline recovery,$(eval LIBS_$(m) := $(LIBS_lifecycle)))
define module_program  # kind, module
$(OUT)/test/$(1)_$(2): $(DOCTEST_MAIN) $(call objects,test/$(1)/$(2)) $(LIBS_$(2))
	$$(link)
.PHONY: $(1)-$(2)
$(1)-$(2): $(OUT)/test/$(1)_$(2)
	$(Q)$$< --no-intro
endef
$(foreach f,$(UNIT_FOLDERS),$(eval $(call module_program,$(word 2,$(subst /, ,$(f))),$(notdir $(f)))))
$(OUT)/test/unit_base: $(LEFT_OUT)

SIM := $(OUT)/test/sim
$(SIM): $(DOCTEST_MAIN) $(call objects,test/sim) $(LIBS)
	$(link)
DAMAGE := $(OUT)/test/damage
$(DAMAGE): $(OUT)/obj/test/damage/damage.o $(LIBS)
	$(link)
CLIENT_SOURCES := $(wildcard test/e2e/*/*_client.cc)
ALL_CLIENTS := $(patsubst %.cc,$(OUT)/test/%,$(notdir $(CLIENT_SOURCES)))
CLIENTS := $(filter-out %/differential_client,$(ALL_CLIENTS))
$(foreach file,$(CLIENT_SOURCES),$(eval $(OUT)/test/$(notdir $(file:.cc=)): $(OUT)/obj/$(file:.cc=.o) $(LIBS)))
$(ALL_CLIENTS):
	$(link)
BENCHES := $(patsubst test/bench/%.cc,$(OUT)/test/bench_%,$(wildcard test/bench/*.cc))
$(BENCHES): $(OUT)/test/bench_%: $(OUT)/obj/test/bench/%.o $(LIBS)
	$(link)
# Each fuzz target is built twice: `replay NAME` runs the saved inputs and some mutations, fuzz_NAME searches with libFuzzer.
FUZZERS := $(patsubst test/fuzz/%_fuzz.cc,%,$(wildcard test/fuzz/*_fuzz.cc))
REPLAY := $(OUT)/test/replay
$(OUT)/obj/test/replay/%.o: private SOURCE_FLAGS += -DLLVMFuzzerTestOneInput=fuzz_$*
$(OUT)/obj/test/replay/%.o: test/fuzz/%_fuzz.cc $(PCH) | generated
	$(compile)
$(OUT)/obj/test/fuzz/replay/main.o $(OUT)/compile_commands.json: private SOURCE_FLAGS += \
  '-DFUZZ_TARGETS=$(foreach name,$(FUZZERS),TARGET($(name)))'
$(OUT)/obj/test/fuzz/replay/main.o: test/fuzz
$(REPLAY): $(FUZZERS:%=$(OUT)/obj/test/replay/%.o) $(OUT)/obj/test/fuzz/replay/main.o $(LIBS)
	$(link)
$(OUT)/test/fuzz_%: private ALL_LDFLAGS += -fsanitize=fuzzer
$(FUZZERS:%=$(OUT)/test/fuzz_%): $(OUT)/test/fuzz_%: $(OUT)/obj/test/fuzz/%_fuzz.o $(LIBS)
	$(link)
MUTANTS_CHECKED := $(OUT)/obj/mutants-checked

# --- running them ---
REFERENCE ?= build/reference
TEXT_TESTS := test/tidy/tidy test/tidy/canary test/torture/history_test.py
MODULE_TESTS := $(UNIT_FOLDERS:%="$(UNIT) -sf=*%/*")
# The simulator has one thread. ThreadSanitizer can find nothing in it, and would take gigabytes and much of an hour for that.
SIM_FOLDERS := $(if $(findstring thread,$(SAN)),,$(sort $(dir $(wildcard test/sim/*/*_test.cc))))
SIM_TESTS := $(SIM_FOLDERS:%="$(SIM) -sf=*%*")
INPUT_TESTS := $(DAMAGE) $(FUZZERS:%="$(REPLAY) %")
TEST_PROGRAMS := $(if $(SIM_TESTS),$(SIM)) $(UNIT) $(DAMAGE) $(REPLAY)
SHORT_SIM := "$(SIM) '-tc=cluster: every promise*'"
PACKAGE_TESTS := $(patsubst %,test/e2e/packaging/%_test.py,install libraries static)
BROWSER_TESTS := $(sort $(wildcard test/e2e/browser/*_test.py)) \
  $(patsubst %,"test/unit/page/run %",$(wildcard test/unit/page/*.test.mjs))
E2E_TESTS := $(filter-out $(PACKAGE_TESTS) test/e2e/browser/%,$(sort $(wildcard test/e2e/*/*_test.py)))
# End-to-end tests that also run at a follower of three distant members. `make test` runs the sample.
ZONES_SAMPLE := "test/e2e/in_zones test/e2e/api/kv_test.py KeyValue"
ZONES_TESTS := $(ZONES_SAMPLE) $(foreach name,api/watch api/lock auth/auth,"test/e2e/in_zones test/e2e/$(name)_test.py")
# End-to-end tests also run against the static programs. `make test-packages` runs the sample.
ON_STATIC = env ETCD_BIN=$(abspath $(dir $(STATIC)))
STATIC_SAMPLE = "$(ON_STATIC) test/e2e/api/kv_test.py KeyValue" "$(ON_STATIC) test/e2e/net/name_lookup_test.py" \
  "$(ON_STATIC) test/e2e/storage/missing_features_test.py Calls"
# Options of the sanitizers. test/run adds a folder for their reports and counts each report as a failure.
SAN_ENV = $(if $(SAN),SANITIZER=$(SAN) UBSAN_OPTIONS=print_stacktrace=1 \
  ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1:check_initialization_order=1 \
  TSAN_OPTIONS=suppressions=$(abspath test/tsan.txt):history_size=4:second_deadlock_stack=1)
E2E_ENV = $(SAN_ENV) PYTHONPATH=$(abspath test/e2e) ETCD_BIN=$(abspath $(OUT)/bin) \
  ETCD_TEST_PROGRAMS=$(abspath $(OUT)/test) ETCD_REFERENCE=$(abspath $(REFERENCE)/bin)

.PHONY: test test-programs test-full-size test-packages check tidy lint unit script e2e e2e-zones e2e-static
test: deps-test  ## install dependencies, build, and test every behaviour of the program, at small sizes
	@$(MAKE) --no-print-directory test-programs
	@$(E2E_ENV) test/run $(TEXT_TESTS) $(SIM_TESTS) $(MODULE_TESTS) $(INPUT_TESTS) $(E2E_TESTS) $(ZONES_SAMPLE)
test-programs: all $(TEST_PROGRAMS) $(CLIENTS)
with_sizes = $(shell grep -rl '\bsized(.*)' --include='*_test.*' $(1))
# Of these long files, only the named cases have two sizes.
sized_memory_test.py := DifferentResponses.test_one_member DifferentResponses.test_a_follower
sized_backup_s3_test.py := test_writes_during_an_outage
sized_catch_up_test.py := test_one_snapshot_although
sized_watch_test.py := test_a_crowd_of_watchers
test-full-size: test-programs deps-browser  ## the tests that have two sizes, at the larger one
	@$(E2E_ENV) FULL_SIZE=1 test/run $(patsubst %,"$(SIM) -sf=*%",$(call with_sizes,test/sim)) \
	  $(patsubst %,"$(UNIT) -sf=*%",$(call with_sizes,test/unit)) $(INPUT_TESTS) \
	  $(foreach file,$(call with_sizes,test/e2e),"$(strip $(file) $(sized_$(notdir $(file))))")
test-packages: deps-test  ## the static programs, installation and the Debian package; needs Debian
	@$(MAKE) --no-print-directory all
	@$(MAKE) --no-print-directory static
	@$(E2E_ENV) test/run $(PACKAGE_TESTS) $(STATIC_SAMPLE)
check: $(SIM) $(UNIT)  ## before each commit: the tree's rules, installed linters, unit and script tests, a short simulation
	@$(SAN_ENV) test/run $(TEXT_TESTS) test/tidy/lint $(SHORT_SIM) $(MODULE_TESTS)
tidy:  ## the rules of the tree (includes, banned calls, dead files), and those quick linters that are installed
	$(Q)test/run test/tidy/tidy test/tidy/lint
lint: deps-lint  ## all linters over new files; also compiles the mutants and the programs that `make test` leaves out
	@$(MAKE) --no-print-directory $(OUT)/compile_commands.json $(MUTANTS_CHECKED) $(BENCHES) $(ALL_CLIENTS)
	$(Q)test/tidy/lint --tidy $(OUT)/compile_commands.json
unit: $(UNIT)  ## unit tests; unit-MOD runs those of one module
	@$(SAN_ENV) test/run $(patsubst %,"$(UNIT) -sf=*%/*",$(filter test/unit/%,$(UNIT_FOLDERS)))
script: $(UNIT)  ## script tests; script-MOD runs those of one module
	$(Q)$< --no-intro '-sf=*test/script/*'
e2e: all $(CLIENTS)  ## end-to-end tests; for one: make e2e E2E_TESTS=test/e2e/api/kv_test.py
	@$(E2E_ENV) test/run $(E2E_TESTS)
e2e-zones: all $(CLIENTS)  ## some of them at a follower of three members: ROUND_TRIP_MS=20 apart, SYNC_MS=10 more per sync
	@$(E2E_ENV) test/run $(ZONES_TESTS)
e2e-static: $(STATIC) $(CLIENTS)  ## all of them against the static programs
	@$(E2E_ENV) $(ON_STATIC) test/run $(E2E_TESTS) test/e2e/packaging/static_test.py

.PHONY: qualify
qualify:  ## all that CI does not run, on the program as it ships; takes hours and resumes; PARTS="name..." runs only those
	@test/qualify $(PARTS)

.PHONY: test-browser
test-browser: deps-browser  ## the console, in Chromium or with BROWSER=firefox; SCREENSHOTS=dir saves pictures
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/run $(BROWSER_TESTS)

# Members that start, stop and crash find the bugs of object lifetimes. `make qualify` runs all tests under ASan.
SANITIZED_E2E := $(patsubst %,test/e2e/%_test.py,cli/process lifecycle/shutdown storage/crash lifecycle/embed) \
  "test/e2e/datadir/restart_test.py after_a_stop"
SANITIZED := DEV=1 UNITY=module SAN=address,undefined
# The modules that implement threads, loops and connections. Building those above them would take three times as long, so
# only `make qualify` has them all. UNIT_MODULE is the last one that the tests need.
THREADED := base io net cli rpc client peer
THREAD_SANITIZED := DEV=1 UNITY=module SAN=thread UNIT_FOLDERS='$(THREADED:%=test/unit/%)' UNIT_MODULE=$(lastword $(THREADED))
.PHONY: sanitize sanitize-threads thread-sanitized-program sanitized-tests unit-program
sanitize: deps-clang  ## starts, stops and crashes under ASan and UBSan
	@$(MAKE) --no-print-directory $(SANITIZED) sanitized-tests
sanitize-threads: deps-clang  ## the unit tests of threads, loops and connections, under ThreadSanitizer
	@$(MAKE) --no-print-directory $(THREAD_SANITIZED) unit
thread-sanitized-program:
	@$(MAKE) --no-print-directory $(THREAD_SANITIZED) unit-program
unit-program: $(UNIT)
sanitized-tests: all $(CLIENTS)
	@$(E2E_ENV) test/run $(SANITIZED_E2E)

ARM64_ROOT := build/arm64/sysroot
$(ARM64_ROOT)/complete: packaging/build/sysroot packaging/dependencies.txt
	packaging/build/sysroot $(@D) arm64 $$(packaging/build/deps packages 'link|header|test') libzstd-dev && touch $@
.PHONY: arm64 emulated-tests
arm64: deps-arm64  ## cross-compile for ARM64 into build/arm64; run the unit and script tests and a member under qemu-user; slow
	@$(MAKE) --no-print-directory $(ARM64_ROOT)/complete
	@$(MAKE) --no-print-directory CROSS=aarch64-linux-gnu SYSROOT=$(abspath $(ARM64_ROOT)) OUT=build/arm64 emulated-tests
# Each function signs its return address. With ARM's own cipher for that, emulation is much slower than with qemu's hash.
ARM64_CPU := -cpu max,pauth-impdef=on
EMULATOR = qemu-$(firstword $(subst -, ,$(CROSS))) $(if $(filter aarch64%,$(CROSS)),$(ARM64_CPU)) -L $(SYSROOT)
# qemu-user fills /proc/self/stat with zeros, so the test of the process metrics cannot pass under it.
NOT_EMULATED := --test-case-exclude=metrics:*own?figures
emulated-tests: all $(UNIT)
	@$(E2E_ENV) ETCD_EMULATOR='$(EMULATOR)' test/run -t 3600 \
	  $(UNIT_FOLDERS:%='$(EMULATOR) $(UNIT) -sf=*%/* $(NOT_EMULATED)') test/e2e/packaging/emulated.py

PROFILES := $(abspath $(OUT)/profiles)
.PHONY: coverage coverage-report
coverage: deps-clang  ## line coverage of each folder, for the simulator and for all tests; slow
	@$(MAKE) --no-print-directory DEV=1 COVERAGE=1 OPT=-O1 coverage-report
coverage-report: export FULL_SIZE := 1
coverage-report: test-programs
	@rm -rf $(PROFILES)
	-@LLVM_PROFILE_FILE=$(PROFILES)/sim/%m%c.profraw test/run $(SIM)
	-@LLVM_PROFILE_FILE=$(PROFILES)/other/%m%c.profraw $(E2E_ENV) test/run $(MODULE_TESTS) $(INPUT_TESTS) $(E2E_TESTS)
	@test/coverage $(PROFILES) $(OUT)/bin/etcd $(TEST_PROGRAMS)

# --- simulation ---
.PHONY: sim sim-night sim-mutants
sim: $(SIM)  ## a whole cluster on one thread in virtual time; SEED=n replays one run
	@FULL_SIZE=1 $< --no-intro
sim-night: $(SIM)  ## the same with new seeds until stopped; failing seeds go to test/sim/regressions.txt
	$(Q)test/sim/night $<
# Copies of some sources with planted bugs are linked in front of the libraries. The originals are compiled alone,
# so that the linker can leave them out. Outside of their groups, g++ has further false alarms.
MUTANT_FILES := $(sort $(shell sed -n 's/^file: //p' test/sim/mutants/mutants.txt)) src/switch.cc
$(OUT)/mutants/%.o: $(OUT)/mutants/%.cc $(PCH) | generated
	$(compile)
$(OUT)/test/sim_mutants: $(DOCTEST_MAIN) $(call objects,test/sim) $(MUTANT_FILES:%.cc=$(OUT)/mutants/%.o) $(LIBS)
	$(link)
.PHONY: model
model: deps-model  ## check the Raft model of test/model with spin, and that each of its planted mistakes is found; minutes
	$(Q)test/model/check
sim-mutants:  ## show that the simulator finds each bug of test/sim/mutants, or those of MUTANTS="name..."; slow
	$(Q)test/sim/mutants/plant $(OUT)/mutants
	$(Q)$(MAKE) --no-print-directory ALONE="$(MUTANT_FILES)" WERROR= $(OUT)/test/sim_mutants
	$(Q)FULL_SIZE=1 test/sim/mutants/hunt $(OUT)/test/sim_mutants $(MUTANTS)
# `make lint` only checks that the copies still compile, as one unit and without generating code.
$(MUTANTS_CHECKED): private LEVEL := $(COLD_LEVEL)
$(MUTANTS_CHECKED): $(filter-out src/switch.cc,$(MUTANT_FILES)) $(wildcard test/sim/mutants/*) $(PCH) | generated
	$(call begin,CHECK,test/sim/mutants)
	$(Q)test/sim/mutants/plant $(OUT)/mutants
	$(Q)printf '#include "%s"\n' $(MUTANT_FILES) > $(OUT)/mutants/all.cc
	$(Q)$(CXX) $(ALL_CXXFLAGS) $(PCH_USE) -w -fsyntax-only -MMD -MP -MT $@ -MF $@.d $(OUT)/mutants/all.cc && touch $@

# --- fuzzing and damage ---
FUZZ_SECONDS ?= 60
FLIPS ?= 20000
.PHONY: fuzz fuzz-all fuzz-search damage damage-files damage-device
fuzz: deps-fuzz  ## search with libFuzzer, FUZZ_SECONDS=60 for each target; for one: make fuzz FUZZERS=NAME
	@$(MAKE) --no-print-directory CLANG=1 SAN=address,undefined,fuzzer-no-link OUT=build/fuzz fuzz-search
fuzz-all:  ## the same as fuzz with SECONDS=n for each target
	@$(MAKE) --no-print-directory fuzz FUZZ_SECONDS=$(SECONDS)
# Without -len_control=0, a slow target spends minutes on inputs of a few bytes.
fuzz-search: $(FUZZERS:%=$(OUT)/test/fuzz_%)
	@failed=0; for f in $(FUZZERS); do mkdir -p $(OUT)/corpus/$$f test/fuzz/corpus/$$f; echo "== $$f"; \
	  $(OUT)/test/fuzz_$$f -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=1024 -timeout=10 -print_final_stats=1 -verbosity=0 \
	    -len_control=0 -artifact_prefix=$(OUT)/corpus/$$f- $(OUT)/corpus/$$f test/fuzz/corpus/$$f || failed=$$((failed + 1)); \
	done; echo "$$(($(words $(FUZZERS)) - failed)) passed, $$failed failed"; [ $$failed = 0 ]
damage: $(DAMAGE)  ## flip FLIPS=20000 bits of members' files, one per start: SEED=n, VERBOSE=1
	@FLIPS=$(FLIPS) $<
damage-files: all  ## damage files of real members: SECONDS=60 alone, then as one of three (ARGS=--cluster: only that); SEED=n
	@for how in $(or $(ARGS),"" --cluster); do \
	  $(E2E_ENV) test/damage/files --seconds $(SECONDS) $(if $(SEED),--seed $(SEED)) $$how; done
damage-device: all  ## damage ext4 and btrfs images below their mounts; needs root and a loop device: ARGS=word chooses cases
	@$(E2E_ENV) test/damage/device $(ARGS)

.PHONY: soak
MINUTES ?= 60
soak: all  ## check that a member under light churn stops growing: MINUTES=60
	@$(E2E_ENV) test/soak/soak.py --minutes $(MINUTES) $(ARGS)

# Fault injection in real processes. SECONDS and KILLS bound it, SEED=n repeats the order of the faults.
.PHONY: torture torture-repair torture-mixed rewriting failpoints
SECONDS ?= 60
torture: all  ## inject faults into three real members under load: SECONDS=60 KILLS=n SEED=n ARGS=--namespaces
	@test/torture/torture.py --server $(abspath $(OUT)/bin/etcd) --seconds $(SECONDS) $(if $(KILLS),--kills $(KILLS)) \
	  $(if $(SEED),--seed $(SEED)) $(ARGS)
ROUNDS ?= 200
torture-repair: all  ## damage files and wipe volumes of three members that must repair themselves: ROUNDS=200 SEED=n
	@test/torture/self_repair.py --server $(abspath $(OUT)/bin/etcd) --rounds $(ROUNDS) $(if $(SEED),--seed $(SEED)) $(ARGS)
MIXED_WITH = $(abspath $(or $(OTHERS),$(addprefix $(REFERENCE)/bin/,etcd-3.5.37 etcd-last-release etcd)))
MIXED_RUN = test/torture/mixed.py --server $(abspath $(OUT)/bin/etcd) $(if $(SEED),--seed $(SEED)) $(ARGS)
torture-mixed: all $(if $(OTHERS),,reference)  ## as root: faults in clusters mixed with Go etcd: OTHERS=programs SEED=n
	@test/run -j 2 $(foreach other,$(MIXED_WITH),$(foreach on,true false,"$(MIXED_RUN) --other $(other) --pre-vote $(on)"))
rewriting: all  ## overwrite values of 10 KB while the member is killed: SECONDS=3600 KILLS=20 ARGS="--gb 30"
	@test/torture/rewriting.py --server $(abspath $(OUT)/bin/etcd) --seconds $(SECONDS) $(if $(KILLS),--kills $(KILLS)) \
	  $(if $(SEED),--seed $(SEED)) $(ARGS)
failpoints:  ## a build with etcd's failpoints in build/failpoints, and their tests
	@$(MAKE) --no-print-directory FAILPOINTS=1 all
	@$(E2E_ENV) ETCD_BIN=$(abspath build/failpoints/bin) test/e2e/storage/failpoints.py

# --- comparison with real etcd ---
.PHONY: reference ci-reference test-go test-acceptance interop interop-quick twins
.PHONY: bench bench-all bench-cluster bench-zones bench-failures bench-lists bench-instructions
reference:  ## build real etcd 3.7.5, 3.6 and 3.5 with Go into build/reference, for interop and bench
	@test/e2e/interop/build_reference $(REFERENCE)
ci-reference:
	@$(DEPS) require go
	@test/e2e/interop/build_reference $(REFERENCE) etcd etcdctl etcdutl etcd-3.5.37
test-go: deps-test  ## the part of interop that CI runs, against Go etcd 3.7.5 and 3.5.37; needs Go
	@$(MAKE) --no-print-directory all $(OUT)/test/differential_client ci-reference
	@$(E2E_ENV) test/e2e/interop/run ci
test-acceptance: deps-interop  ## etcd's own acceptance tests, or those of ARGS="TestName..."; needs root and Go
	@$(MAKE) --no-print-directory all reference
	@$(MAKE) --no-print-directory FAILPOINTS=1 all
	@$(E2E_ENV) ETCD_FAILPOINTS_BIN=$(abspath $(OUT)/failpoints/bin) test/e2e/interop/acceptance.py $(ARGS)
interop: deps-interop  ## what needs Go and Python: twin tests, differential runs, client libraries
	@$(MAKE) --no-print-directory all $(ALL_CLIENTS) $(UNIT) reference
	@$(E2E_ENV) test/e2e/interop/run all
interop-quick:  ## the part of interop that fits in ten minutes and installs nothing
	@$(MAKE) --no-print-directory all $(ALL_CLIENTS) $(UNIT) reference
	@$(E2E_ENV) test/e2e/interop/run quick
twins:  ## the part of interop that runs the end-to-end tests against Go etcd; for one: TWINS=test/e2e/api/kv_test.py
	@$(MAKE) --no-print-directory all $(CLIENTS) reference
	@$(E2E_ENV) test/e2e/interop/run twins
bench: deps-bench  ## the table of test/bench/README.md: ours compared with real etcd, if REFERENCE has it
	@$(MAKE) --no-print-directory all $(BENCHES)
	@$(E2E_ENV) test/bench/bench $(ARGS)
bench-all: all  ## the CPU time of many kinds of work compared with etcd, the worst first
	@$(E2E_ENV) test/bench/all_work $(ARGS)
bench-cluster: deps-bench  ## three members compared with etcd: speed, leader loss, joining a member
	@$(MAKE) --no-print-directory all $(BENCHES)
	@$(E2E_ENV) test/bench/cluster_bench $(ARGS)
bench-zones: deps-bench  ## the same across zones, with slow disks, TLS and auth; cold reads need root
	@$(MAKE) --no-print-directory all $(BENCHES)
	@$(E2E_ENV) test/bench/zones_bench $(ARGS)
bench-failures: deps-bench  ## how long clients wait while a disk or link is broken, compared with etcd; needs root
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/bench/failures_bench $(ARGS)
bench-lists: deps-bench  ## the cost of lists by their length, the size of the values and the size of the store
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/bench/list_sweep $(ARGS)
bench-instructions: deps-bench  ## instructions per Range and per Put, counted by callgrind
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/bench/instructions

# --- on fresh systems, from debootstrap ---
.PHONY: test-builds test-service fresh-machine
fresh-machine:  ## test-builds as a user, then test-service
	@$(MAKE) --no-print-directory test-builds BUILDS=user
	@$(MAKE) --no-print-directory test-service
test-builds: deps-builds  ## the README's ways to build, or BUILDS="user root newest conda container"; needs root
	@PYTHONPATH=$(abspath test/e2e) test/e2e/packaging/builds.py $(BUILDS)
test-service: deps-interop  ## the Debian package in a booted Debian; needs root
	@$(MAKE) --no-print-directory deb
	@$(E2E_ENV) test/e2e/interop/interop_service.py

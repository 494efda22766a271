# etcd in C++: one executable, build/bin/etcd, and a link for each of its other names. `make help` lists the targets.
# Tests are in test/rules.mk; dependencies, installation and packages in packaging/rules.mk.
#
#   DEV=1          for editing: clang and mold, no optimization (build/dev)
#   SHIP=1         all of the program with -O2, as it ships; the default for packages, installation and benchmarks
#   UNITY=module | folder     the size of a unity group; folder, the default with DEV=1, rebuilds less after an edit
#   ALONE=files    compile these .cc files outside of their unity groups, which is faster while you edit them
#   SAN=address,undefined | thread     with sanitizers (build/asan, build/tsan); a report fails the tests
#   FAILPOINTS=1   with etcd's failpoints (build/failpoints)
#   CLANG=1        clang++-22 instead of g++ (build/clang)
#   CROSS=triplet  for another machine, such as aarch64-linux-gnu, with its libraries below SYSROOT=dir; see make arm64
#   WERROR=1       a warning is an error, as in .ci/run
#   CXX=compiler   also CPPFLAGS, CXXFLAGS, LDFLAGS, PROTOC, PKG_CONFIG and PKG_CONFIG_PATH, from the environment too
#   OUT=dir        where the results go
#   V=1            print the commands

SHELL := /bin/bash
.SHELLFLAGS := -o pipefail -ec
.DEFAULT_GOAL := all
.SECONDARY:
# Parallel by default, unless the environment has a -j, or `clean` would race with another goal.
JOBS_FLAG := $(if $(filter -j% clean,$(shell printenv MAKEFLAGS) $(MAKECMDGOALS)),,-j$(shell packaging/build/jobs))
MAKEFLAGS += --no-builtin-rules $(if $(filter 0,$(MAKELEVEL)),$(JOBS_FLAG))
VERSION := 3.7.5
# etcd's version and the number of our own release: the version of the Debian package and the tag of the image.
PACKAGE_VERSION := $(VERSION)-$(shell sed -n 's/.* kRelease = \([0-9]*\);/\1/p' src/cluster/version.h)

# --- compiler and flags ---
KIND := $(if $(DEV),/dev)$(if $(COVERAGE),/coverage)$(if $(SAN),$(if $(findstring thread,$(SAN)),/tsan,/asan))
OUT ?= build$(KIND)$(if $(FAILPOINTS),/failpoints)$(if $(CLANG),/clang)
ifneq ($(CLANG)$(DEV),)
CXX := clang++-22
else ifneq ($(CROSS),)
CXX := $(CROSS)-g++
CC := $(CROSS)-gcc
CPPFLAGS += --sysroot=$(SYSROOT)
export PKG_CONFIG_SYSROOT_DIR := $(SYSROOT)
export PKG_CONFIG_LIBDIR := $(SYSROOT)/usr/lib/$(CROSS)/pkgconfig:$(SYSROOT)/usr/share/pkgconfig
endif
PROTOC ?= protoc
USE_CLANG := $(findstring clang,$(CXX) $(shell $(CXX) --version 2>/dev/null))
MACHINE := $(shell $(CXX) -dumpmachine 2>/dev/null)
CCACHE := $(shell command -v ccache)
export CCACHE_SLOPPINESS = pch_defines,time_macros
export CCACHE_PCH_EXTSUM = true
export CCACHE_NOHASHDIR = true
export CCACHE_DEPEND = true

OPT ?= $(if $(DEV),-O0,$(if $(SAN),-O1,-O2))
WARN := -Wall -Wextra -Wshadow -Wno-missing-field-initializers $(if $(WERROR),-Werror)
# Debian 12's Abseil includes <ciso646>, which has a #warning. g++ has false alarms for the frames of Asio's coroutines, and
# for any file of a unity group.
WARN += -Wno-cpp $(if $(USE_CLANG),,-Wno-mismatched-new-delete -Wno-subobject-linkage)
# At the sanitizers' -O1, g++ misjudges the bounds of copies in std::string, and the state of std::optional.
WARN += $(if $(SAN),$(if $(USE_CLANG),,-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread \
  -Wno-maybe-uninitialized))
# ThreadSanitizer ignores the fences around Asio's handlers, which Asio's mutexes order too.
WARN += $(if $(findstring thread,$(SAN)),$(if $(USE_CLANG),,-Wno-tsan))
# _FORTIFY_SOURCE needs the optimizer, and hides calls from the sanitizers.
HARDEN := $(if $(DEV)$(SAN),,-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2) -D_GLIBCXX_ASSERTIONS -fstack-protector-strong \
  -fstack-clash-protection $(if $(filter aarch64%,$(MACHINE)),-mbranch-protection=standard,-fcf-protection)
# Relocated counters live in the profile file, so that a member which is killed still leaves its coverage.
INSTRUMENT := $(if $(SAN),-fsanitize=$(SAN) -fno-sanitize-recover=all) \
  $(if $(COVERAGE),-fprofile-instr-generate -fcoverage-mapping -Xclang -mllvm -Xclang -runtime-counter-relocation)
# packaging/build/asio_library.cc compiles Asio. Version 1.22 does not detect clang's coroutines by itself.
DEFINES := -DASIO_STANDALONE -DASIO_NO_DEPRECATED -DASIO_SEPARATE_COMPILATION \
  -D_FILE_OFFSET_BITS=64 $(if $(USE_CLANG),-DASIO_HAS_CO_AWAIT) $(if $(SAN),-DETCD_DVERIFY) \
  $(if $(FAILPOINTS),-DETCD_FAILPOINTS)
GEN := build/gen
# The compiler of the image's base, gcc:16, does not default to -fPIE.
CODE_FLAGS = $(OPT) -g1 -fPIE -fno-omit-frame-pointer $(HARDEN) $(INSTRUMENT)
# g++ collects garbage when its heap has grown by min-expand percent beyond min-heapsize (KiB), or beyond what the last
# collection left. Here that is at 1 GB: small groups never pay for a collection, and the largest compile within 1.5 GiB.
GC := $(if $(USE_CLANG),,--param=ggc-min-heapsize=900000 --param=ggc-min-expand=12)
# Without -fvisibility-inlines-hidden, LevelDB and protobuf would call our cold copies of std::string's functions.
ALL_CXXFLAGS = -fvisibility-inlines-hidden $(GC) $(CODE_FLAGS) $(FLAGS_$(LEVEL)) $(WARN) $(CXXFLAGS) $(SOURCE_FLAGS)
# What any tool needs to read the sources. They come last, because some environments put an older -std into CXXFLAGS.
SOURCE_FLAGS = -std=c++23 $(DEFINES) -Isrc -I$(GEN) $(CPPFLAGS) $(LIBRARY_CFLAGS)
# An object is hot or cold. Cold code gets -Og, which takes 40 % less time to compile than -O2. Whatever is installed, packed or
# measured has no cold code: with SHIP, the same groups become other objects, which differ from hot ones only in pch.h.
SHIPPING := install install-library deb deb-package dist dist-tarball release test-release test-guest \
  bench bench-%
ifneq ($(filter $(SHIPPING),$(MAKECMDGOALS)),)
export SHIP := 1
endif
COLD_SUFFIX := $(if $(and $(SHIP),$(if $(DEV)$(SAN),,1)),-ship,-cold)
LEVEL := hot
COLD_LEVEL := $(if $(DEV)$(SAN),hot,cold)
FLAGS_cold := -Og -DETCD_COLD
FLAGS_ship := -DETCD_COLD
ALL_LDFLAGS = $(INSTRUMENT) $(SYSROOT:%=--sysroot=%) -pthread -pie -Wl,-z,relro,-z,now,-z,noexecstack,--as-needed \
  $(if $(DEV),-fuse-ld=mold) $(CXXFLAGS) $(LDFLAGS)

# The libraries of packaging/dependencies.txt. Before make 4.4, $(shell) does not see variables from the command line.
quoted = '$(subst ','\'',$(1))'
DEPS_VARIABLES := CXX CPPFLAGS CXXFLAGS LDFLAGS PROTOC PKG_CONFIG PKG_CONFIG_PATH PKG_CONFIG_LIBDIR PKG_CONFIG_SYSROOT_DIR
DEPS := $(strip $(foreach name,$(DEPS_VARIABLES),$(if $($(name)),$(name)=$(call quoted,$($(name)))))) packaging/build/deps
# pkg-config takes a second for Abseil, so it is asked once, and only if something is built.
LIBRARY_CFLAGS = $(eval LIBRARY_CFLAGS := $(if $(COUNTING),,$(shell $(DEPS) cflags)))$(LIBRARY_CFLAGS)
LIBRARY_LIBS = $(eval LIBRARY_LIBS := $(if $(COUNTING),,$(filter-out -lmimalloc,$(shell $(DEPS) libs))))$(LIBRARY_LIBS)
# mimalloc 3.0, as in Debian 13, kept 100 MB more than 2.0 or glibc under stalled watchers, which breaks the memory budget.
WITHOUT_MIMALLOC = $(or $(SAN),$(shell $(CXX) $(CPPFLAGS) $(LIBRARY_CFLAGS) -E -dM -include mimalloc.h -x c /dev/null \
  2>/dev/null | grep -w 'MI_MALLOC_VERSION 30.'))
# The loader searches the libraries in their order, and most symbols are in these. That saves a tenth of etcdctl's start.
FIRST_LIBS = $(filter -lcrypto -lprotobuf,$(LIBRARY_LIBS)) $(if $(filter -static-libstdc++,$(LDFLAGS)),,-lstdc++)
ALL_LDLIBS = $(if $(WITHOUT_MIMALLOC),,-lmimalloc) $(FIRST_LIBS) $(LIBRARY_LIBS) $(LDLIBS)

Q := $(if $(V),,@)
# Starts each recipe: prints one short line and makes the target's folder.
begin = @$(if $(V),,printf '%9s %-5s %s\n' '$(progress)' $(1) $(2);) mkdir -p $(@D)
# The first recipe counts the steps with a dry run.
DRY_RUN = MAKEFLAGS= $(MAKE) -n COUNTING=1 $(MAKEOVERRIDES) $(MAKECMDGOALS) 2>/dev/null
STEPS = $(eval STEPS := $(shell $(DRY_RUN) | grep -c "'step'"))$(STEPS)
progress = $(if $(COUNTING),step,$(eval STARTED += x)[$(words $(STARTED))/$(STEPS)])

# --- programs ---
# One library for each folder of src/. A module uses only modules before it; test/tidy has the exact table.
MODULES := base wire io raft storage mvcc lease auth net cli http1 http2 rpc client peer cluster discovery datadir \
  offline member recovery backup api web lifecycle proxy modes
$(foreach m,$(MODULES),$(eval LIBS := $(OUT)/lib/lib$(m).a $(LIBS))$(eval LIBS_$(m) := $(LIBS)))
# No request spends its time in these folders, except in the files of HOT.
COLD := $(addsuffix /%,$(addprefix src/,cluster discovery datadir offline recovery backup lifecycle cli modes) \
  $(addprefix src/member/,activity integrity maintenance observe operations space versions))
HOT := src/modes/benchmark/% src/datadir/database_follower.cc \
  src/modes/utl/snapshot_status_command.cc src/lifecycle/service/call_observer.cc \
  $(patsubst %,src/member/%.cc,$(addprefix integrity/,applied_checksums checksum_votes) maintenance/maintainer \
  observe/request_log observe/traffic space/space_limit)
# The other names of the executable, from the table in main.cc.
NAMES := $(shell sed -n 's/^ *{"[a-z]*", "\([a-z]*\)", .*_main},$$/\1/p' src/main.cc)

.PHONY: all help run cluster clean FORCE
all: $(OUT)/bin/etcd $(OUT)/compile_commands.json  ## build the programs into build/bin
run: deps  ## install dependencies, build, and run a member on the default ports with its data in ./default.etcd
	@$(MAKE) --no-print-directory all
	@exec $(OUT)/bin/etcd server start \
	  $(if $(ETCD_LOG_FORMAT)$(ETCD_CONFIG_FILE)$(findstring -config-file,$(ARGS)),,--log-format=brief) $(ARGS)
cluster: deps  ## like run, for the three members of the Procfile: clients at 127.0.0.1:2379, 22379, 32379
	@$(MAKE) --no-print-directory all
	@trap 'kill $$(jobs -p) 2>/dev/null; wait' EXIT; trap exit INT TERM; \
	  while IFS=: read -r name line; do \
	    sh -c "exec$$line" 2> >(trap '' INT TERM; exec sed -u "s/^/$$name | /" >&2) & \
	  done < <(grep -v '^#' Procfile); wait
clean:  ## remove build/
	rm -rf build
COMMON_TARGETS := run test all cluster check install deb dist release clean
targets = sed -n 's/^\($(1)\):.*  \#\# \(.*\)/  \1\t\2/p' Makefile */rules.mk | expand -t 20
help:  ## list the targets
	@printf 'usage: make [TARGET] [VARIABLE=value]...\n\ncommon targets\n'
	@$(foreach name,$(COMMON_TARGETS),$(call targets,$(name));)
	@printf '\nvariables\n'
	@sed -n 's/^#   \([A-Z_]*=\)/  \1/p' Makefile */rules.mk
	@printf '\nother targets\n'
	@$(call targets,[a-z][a-z0-9-]*) | grep -v $(COMMON_TARGETS:%=-e '^  % ')

define link
$(call begin,LINK,$@)
$(Q)$(CXX) $(ALL_LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(ALL_LDLIBS)
endef

# --- objects and libraries ---
# Headers take most of the compile time, so the .cc files of one module are compiled together, as a unity group. Names in
# anonymous namespaces must therefore be unique within a module. A group is named after a folder, and its cold files form a
# second group. Some subfolders are compiled apart, so that programs can leave them out or to bound the compiler's memory.
UNITY ?= $(if $(DEV),folder,module)
GROUPS_module := src/base/failpoint src/member/replication src/modes/ctl/commands src/modes/ctl src/modes/snapshot \
  $(MODULES:%=src/%) test/sim/harness test/sim/scenarios test/sim
sources = $(sort $(shell find $(1) -name '*.cc'))
folder_of = $(firstword $(foreach g,$(GROUPS_$(UNITY)),$(if $(filter $(g)/%,$(1)),$(g))) $(patsubst %/,%,$(dir $(1))))
group_of = $(call folder_of,$(1))$(if $(filter-out $(HOT),$(filter $(COLD),$(1))),$(COLD_SUFFIX))
grouped = $(filter-out $(ALONE),$(call sources,$(1)))
objects = $(sort $(foreach file,$(call grouped,$(1)),$(OUT)/obj/unity/$(call group_of,$(file)).o)) \
  $(patsubst %.cc,$(OUT)/obj/%.o,$(filter $(ALONE),$(call sources,$(1))))
members = $(foreach file,$(call grouped,$(1:$(COLD_SUFFIX)=)),$(if $(filter $(1),$(call group_of,$(file))),$(file)))
# $(call update,COMMAND) writes the command's output to the target, unless the target has that text already.
update = @mkdir -p $(@D); text=$$($(1)); [ "$$text" = "$$(cat $@ 2>/dev/null)" ] || echo "$$text" > $@
$(OUT)/unity/%.cc: $(if $(COUNTING),,FORCE)
	$(call update,printf '#include "%s"\n' $(call members,$*))
# Both sets of objects may be older than what is linked from the other one.
LINKED_AS := $(OUT)/linked-as
$(LINKED_AS): $(if $(COUNTING),,FORCE)
	$(call update,echo SHIP=$(if $(filter -ship,$(COLD_SUFFIX)),1))
# Another compiler, other flags or other versions of the libraries are checked first, and rebuild everything.
TOOLCHAIN := $(OUT)/toolchain-checked
$(OUT)/toolchain: $(if $(COUNTING),,FORCE)
	$(call update,echo $(call quoted,$(CXX) $(CPPFLAGS) $(CXXFLAGS) $(LDFLAGS)); $(DEPS) versions 2>/dev/null || true)
$(TOOLCHAIN): $(OUT)/toolchain
	@$(DEPS) check && cp $< $@
$(OUT)/obj/unity/%-cold.o: private LEVEL := $(COLD_LEVEL)
$(OUT)/obj/unity/%-ship.o: private LEVEL := ship

PROTOS := $(sort $(wildcard proto/*.proto))
PB_CC := $(PROTOS:proto/%.proto=$(GEN)/%.pb.cc)
OBJECTS_wire := $(PB_CC:$(GEN)/%.cc=$(OUT)/obj/gen/%.o)
# Every unit refers to Asio, through the precompiled header.
OBJECTS_base := $(OUT)/obj/packaging/build/asio_library.o
LEFT_OUT := $(if $(FAILPOINTS),,$(call objects,src/base/failpoint))
$(foreach m,$(MODULES),$(eval OBJECTS_$(m) += $(filter-out $(LEFT_OUT),$(call objects,src/$(m)))))
$(foreach m,$(MODULES),$(eval $(OUT)/lib/lib$(m).a: $(OBJECTS_$(m))))
$(OUT)/lib/%.a: $(LINKED_AS)
	$(call begin,AR,$@)
	$(Q)rm -f $@ && ar rcsT $@ $(filter %.o,$^)

# The linker keeps the first copy of an inline function, so the hot objects come first.
OBJECTS := $(foreach m,$(MODULES),$(OBJECTS_$(m)))
PROGRAM := $(filter-out %-cold.o,$(OBJECTS)) $(OUT)/obj/src/main.o $(filter %-cold.o,$(OBJECTS))
$(OUT)/bin/etcd: $(PROGRAM) $(LINKED_AS)
	$(link)
	$(Q)for name in $(NAMES); do ln -sfn etcd $(@D)/$$name; done

# The libraries' headers are precompiled once for each level: g++ runs the optimizations that the header was compiled with,
# whatever the command line says. ccache identifies the header by its .sum file.
pch_of = $(OUT)/pch/$(1)/pch.h.$(if $(USE_CLANG),pch,gch)
PCH := $(sort $(call pch_of,hot) $(call pch_of,$(COLD_LEVEL)))
PCH_USE = $(if $(USE_CLANG),-include-pch $(call pch_of,$(LEVEL)),-include $(basename $(call pch_of,$(LEVEL))))
$(call pch_of,cold): private LEVEL := cold
$(call pch_of,ship): private LEVEL := ship
$(filter %-ship.o,$(OBJECTS)): $(call pch_of,ship)
$(PCH) $(call pch_of,ship): packaging/build/pch.h $(GEN)/rpc.pb.h $(TOOLCHAIN)
	$(call begin,PCH,$@)
	$(Q)cp $< $(@D)/pch.h
	$(Q)$(CXX) $(ALL_CXXFLAGS) $(if $(USE_CLANG),-fpch-instantiate-templates -Xclang -fno-pch-timestamp) -x c++-header -o $@ $<
	$(Q)cat $^ | sha256sum > $@.sum

define compile
$(call begin,CXX,$*)
$(Q)$(CCACHE) $(CXX) $(ALL_CXXFLAGS) $(PCH_USE) -MMD -MP -c -o $@ $<
endef
$(OUT)/obj/unity/%.o: private SOURCE_FLAGS += -I.
$(OUT)/obj/unity/%.o: $(OUT)/unity/%.cc $(PCH) | generated
	$(compile)
$(OUT)/obj/gen/%.o: private WARN := -w  # protoc's code, not ours
$(OUT)/obj/gen/%.o: $(GEN)/%.cc $(PCH) | generated
	$(compile)
$(OUT)/obj/%.o: %.cc $(PCH) | generated
	$(compile)

# --- generated sources ---
.PHONY: generated
generated: $(PB_CC) $(GEN)/page_files.inc

# For clangd and `make lint`. clangd finds it in build/. Both skip the generated headers as system headers.
$(OUT)/compile_commands.json: $(TOOLCHAIN) Makefile $(call sources,src test) | generated
	@packaging/build/compile_commands $(CXX) $(SOURCE_FLAGS) -Itest -isystem $(GEN) -DASIO_HAS_CO_AWAIT > $@

# Only files whose text changed are replaced, so that one changed message does not rebuild everything.
# The dry run that counts the steps cannot see that, so it ignores the stamp's time unless a schema is newer.
NEWER_PROTOS = $(shell find $(PROTOS) -newer $(GEN)/protoc.stamp 2>&1)
$(PB_CC) $(PB_CC:.cc=.h): $(if $(COUNTING),$(if $(NEWER_PROTOS),,|)) $(GEN)/protoc.stamp ;
$(GEN)/protoc-version: $(if $(COUNTING),,FORCE) | $(TOOLCHAIN)
	$(call update,$(PROTOC) --version)
$(GEN)/protoc.stamp: $(PROTOS) $(GEN)/protoc-version
	$(call begin,PROTO,$(GEN))
	$(Q)new=$$(mktemp -d); $(PROTOC) -Iproto --cpp_out=$$new $(PROTOS); \
	  for file in $$new/*; do cmp -s $$file $(GEN)/$${file##*/} || cp $$file $(GEN)/; done; rm -r $$new; touch $@

# The console's files, as the rows of a table of names and texts. The folder changes when a file is added or removed.
PAGE_FILES := $(sort $(wildcard $(addprefix src/web/page/*.,html css svg js json)))
$(GEN)/page_files.inc: src/web/page $(PAGE_FILES)
	$(Q)mkdir -p $(@D); for file in $(PAGE_FILES); do \
	  printf 'page_file("%s", R"~~~(' $${file##*/}; cat $$file; printf ')~~~"),\n'; done > $@

# The same objects, linked statically. The sanitizers do not allow that.
STATIC := $(OUT)/static/bin/etcd
include test/rules.mk packaging/rules.mk
-include $(shell find $(OUT)/obj -name '*.d' 2>/dev/null)

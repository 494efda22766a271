# Dependencies, installation and packages. Included by the Makefile.

# --- dependencies ---
# packaging/dependencies.txt has what the build and `make test` need. The other targets need Debian, and these packages.
DEB_TOOLS := dpkg-dev patchelf python3
.PHONY: deps deps-static deps-test deps-bench deps-lint deps-clang deps-fuzz deps-chart deps-browser deps-model deps-arm64
.PHONY: deps-guest deps-interop deps-builds
deps:  ## check what the build needs, and install what is missing with apt (sudo only if needed)
	@$(DEPS) install build
deps-test:  ## ... and what the tests need
	@$(DEPS) install test
deps-static: deps  ## ... and what the static programs need, with the source of Debian's mimalloc in build/mimalloc
	@$(DEPS) from-debian
	@$(DEPS) apt ca-certificates libzstd-dev $(DEB_TOOLS)
	@packaging/build/source libmimalloc-dev $(MIMALLOC)
deps-bench: deps-test  ## ... and what the benchmarks need
	@$(DEPS) require python
	@$(DEPS) apt nghttp2-client valgrind strace nftables libfuse3-dev e2fsprogs procps time
deps-lint: deps-test  ## ... and what lint needs
	@$(DEPS) require python node
	@$(DEPS) apt clang-format-19 clang-tidy-22 shellcheck flake8 mypy eslint node-typescript
deps-clang: deps-test  ## ... and what DEV=1, sanitize and fuzz need
	@$(DEPS) apt clang-22 libclang-rt-22-dev llvm-22 mold
deps-fuzz: deps-clang
deps-chart: deps-test  ## ... and what test-chart needs (Helm, Prometheus, Compose and Kubernetes are not installed)
	@$(DEPS) apt python3-yaml iproute2 skopeo umoci procps
deps-browser: deps-test  ## ... and what test-browser needs
	@$(DEPS) require node
	@$(DEPS) apt chromium chromium-driver python3-selenium libnss3-tools fonts-dejavu-core
deps-model:  ## ... and what model needs
	@$(DEPS) apt gcc libc6-dev spin
deps-arm64: deps-test  ## ... and what arm64 needs
	@$(DEPS) apt g++-aarch64-linux-gnu qemu-user
deps-guest: deps-test  ## ... and what test-guest needs
	@$(DEPS) apt qemu-system-x86 kmod e2fsprogs xfsprogs
deps-interop: deps-test  ## ... and what interop needs (Python, Go, Node.js and Maven are not installed)
	@$(DEPS) require python
	@$(DEPS) apt python3-etcd3 python3-etcd3gw python3-prometheus-client sslscan debootstrap systemd-container iproute2 \
	  python3-hpack procps
deps-builds:  ## ... and what test-builds needs (micromamba is not installed)
	@$(DEPS) apt python3 git debootstrap buildah time

# --- installation ---
PREFIX ?= /usr/local
BINDIR := $(DESTDIR)$(PREFIX)/bin
LIBDIR := $(DESTDIR)$(PREFIX)/lib
INCLUDEDIR := $(DESTDIR)$(PREFIX)/include/etcd
SHARE := $(DESTDIR)$(PREFIX)/share
MANDIR := $(SHARE)/man
DOCDIR := $(SHARE)/doc/etcd-cpp
MANUAL := $(wildcard man/*.md man/*.png)
UNITDIR ?= $(PREFIX)/lib/systemd/system
# program:shell:path of the completion script below share/
COMPLETIONS := $(foreach p,etcd etcdctl etcdutl,$(p):bash:bash-completion/completions/$(p) \
  $(p):zsh:zsh/site-functions/_$(p) $(p):fish:fish/vendor_completions.d/$(p).fish)

.PHONY: settings install uninstall deb deb-package dist
settings: all  ## add new server flags to packaging/service/etcd.default and etcd.conf.yml
	packaging/service/settings $(OUT)/bin/etcd packaging/service
install: all  ## install below PREFIX (default /usr/local) and DESTDIR: programs, manual, completions, systemd unit, its user
	install -d $(BINDIR) $(MANDIR)/man1 $(DOCDIR) $(DESTDIR)$(UNITDIR) $(DESTDIR)$(PREFIX)/lib/sysusers.d $(SHARE)/etcd
	install -m 755 $(OUT)/bin/etcd $(BINDIR)/etcd
	strip --strip-debug $(BINDIR)/etcd
	for name in $(NAMES); do ln -sfn etcd $(BINDIR)/$$name; done
	install -m 644 man/*.1 $(MANDIR)/man1/
	install -m 644 $(MANUAL) LICENSE packaging/NOTICE $(DOCDIR)/
	for c in $(COMPLETIONS); do IFS=: read -r program shell file <<< "$$c"; install -d "$$(dirname "$(SHARE)/$$file")"; \
	  $(OUT)/bin/$$program completion $$shell > "$(SHARE)/$$file"; done
	install -m 644 packaging/service/etcd.default packaging/service/etcd.conf.yml packaging/monitoring/* $(SHARE)/etcd/
	sed 's|@BINDIR@|$(PREFIX)/bin|' packaging/service/etcd.service > $(DESTDIR)$(UNITDIR)/etcd.service
	chmod 644 $(DESTDIR)$(UNITDIR)/etcd.service
	install -m 644 packaging/service/sysusers.d/etcd.conf $(DESTDIR)$(PREFIX)/lib/sysusers.d/etcd.conf
	@[ -n "$(DESTDIR)" ] || getent passwd etcd >/dev/null || systemd-sysusers $(PREFIX)/lib/sysusers.d/etcd.conf || \
	  echo "The service needs a user: useradd --system --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd"
uninstall:  ## remove what install and install-library put there
	rm -f $(BINDIR)/etcd $(NAMES:%=$(BINDIR)/%) $(patsubst man/%,$(MANDIR)/man1/%,$(wildcard man/*.1))
	rm -f $(DESTDIR)$(UNITDIR)/etcd.service $(DESTDIR)$(PREFIX)/lib/sysusers.d/etcd.conf
	rm -f $(foreach c,$(COMPLETIONS),$(SHARE)/$(lastword $(subst :, ,$(c))))
	rm -rf $(SHARE)/etcd $(DOCDIR) $(INCLUDEDIR)
	rm -f $(LIBDIR)/libetcd.a $(LIBDIR)/pkgconfig/etcd.pc
deb: deps  ## install dependencies, build, and make a Debian package of the programs: build/etcd_VERSION-RELEASE_ARCH.deb
	@$(DEPS) from-debian
	@$(DEPS) apt $(DEB_TOOLS)
	@$(MAKE) --no-print-directory deb-package
deb-package: all
	@packaging/debian/deb $(OUT) $(PACKAGE_VERSION) $(SOURCE_DATE_EPOCH)

# The modules' archives are thin, and some of their objects have the same name. The allocator is the host's choice, so our
# operators new and delete are made weak, and mimalloc is left out.
WEAKEN_NEW := --wildcard --weaken-symbol='_Zn[wa]m*' --weaken-symbol='_Zd[la]Pv*'
LIBRARY := $(OUT)/library/libetcd.a
$(LIBRARY): $(LIBS_modes)
	$(call begin,AR,$@)
	$(Q)rm -f $@.tmp && for archive in $^; do ar t $$archive; done | xargs ar qcs $@.tmp
	$(Q)objcopy --strip-debug $(WEAKEN_NEW) $@.tmp $@ && rm $@.tmp
.PHONY: install-library
install-library: $(LIBRARY)  ## install the header, static library and pkg-config file for embedding below PREFIX and DESTDIR
	install -d $(INCLUDEDIR) $(LIBDIR)/pkgconfig $(DOCDIR)
	install -m 644 LICENSE packaging/NOTICE $(DOCDIR)/
	install -m 644 src/lifecycle/embedding/server.h $(INCLUDEDIR)/
	install -m 644 $(LIBRARY) $(LIBDIR)/
	sed -e 's|@PREFIX@|$(PREFIX)|' -e 's|@VERSION@|$(VERSION)|' \
	  -e 's|@LIBS@|$(strip $(INSTRUMENT) $(LIBRARY_LIBS)) -pthread|' packaging/build/etcd.pc > $(LIBDIR)/pkgconfig/etcd.pc
	chmod 644 $(LIBDIR)/pkgconfig/etcd.pc

# --- the static programs ---
# Debian has no archive of mimalloc, so it is compiled from the source of the installed version, with the flags of its CMake
# file. Its operators new and delete are made weak, so that ours replace them, as they do with the shared library.
MIMALLOC := build/mimalloc
$(MIMALLOC)/unpacked:
	$(Q)packaging/build/source libmimalloc-dev $(@D)
$(OUT)/obj/mimalloc.o: $(MIMALLOC)/unpacked
	$(call begin,CC,mimalloc)
	$(Q)$(CC) $(CODE_FLAGS) $(CFLAGS) -std=gnu11 -O2 -w -DNDEBUG -DMI_MALLOC_OVERRIDE -fno-builtin-malloc \
	  -ftls-model=initial-exec -I$(MIMALLOC)/include -c -o $@.tmp $(MIMALLOC)/src/static.c
	$(Q)$(CROSS:%=%-)objcopy $(WEAKEN_NEW) $@.tmp $@ && rm $@.tmp

# An upgraded archive keeps the time at which Debian built it, so the versions decide whether to link again.
#   STATIC_LDFLAGS=flags     for the link of the static programs only, such as those that select another glibc
$(OUT)/static/linked-with: $(if $(COUNTING),,FORCE)
	$(call update,echo $(call quoted,$(STATIC_LDFLAGS)); dpkg-query $(SYSROOT:%=--root=%) --show '*-dev')

# The linker warns of each function that could load a library. packaging/build/static_libs.cc keeps them from doing so.
# The pkg-config file of Debian's libedit leaves out libmd. packaging/release/libraries reads the list of the linker's inputs.
STATIC_LDLIBS = $(filter-out -lmimalloc,$(shell $(DEPS) libs --static)) -lmd
$(STATIC): $(PROGRAM) $(OUT)/obj/packaging/build/static_libs.o $(OUT)/obj/mimalloc.o $(LINKED_AS) $(OUT)/static/linked-with
	$(call begin,LINK,$@)
	$(Q)said=$$($(CXX) -static-pie -pthread -Wl,--build-id=none,--wrap=dlopen,-z,relro,-z,now,-z,noexecstack -o $@ \
	  $(SYSROOT:%=--sysroot=%) $(LDFLAGS) $(STATIC_LDFLAGS) \
	  $(filter-out $(if $(WITHOUT_MIMALLOC),%/mimalloc.o),$(filter %.o,$^)) \
	  -Wl,--start-group $(STATIC_LDLIBS) -Wl,--end-group,-t,-t 2>&1 > $(OUT)/static/inputs) || \
	  { echo "$$said" >&2; exit 1; }
	$(Q)for name in $(NAMES); do ln -sfn etcd $(@D)/$$name; done

# The time of all packed files. A tree that is no git checkout has the time of its commit as the time of its files.
SOURCE_DATE_EPOCH ?= $(shell [ -e .git ] && git log -1 --format=%ct 2>/dev/null || stat --format=%Y Makefile)
.PHONY: static dist-tarball
static: deps-static  ## link the programs statically, as for the tarball and the image, into build/static/bin
	@$(MAKE) --no-print-directory $(STATIC)
dist: deps-static  ## static programs that run on any Linux: build/etcd-vVERSION-linux-ARCH.tar.gz
	@packaging/release/libraries outdated
	@$(MAKE) --no-print-directory dist-tarball
dist-tarball: $(STATIC)
	$(call begin,DIST,$(OUT)/etcd-v$(VERSION)-linux.tar.gz)
	$(Q)packaging/release/dist $(OUT) $(PACKAGE_VERSION) $< $(SOURCE_DATE_EPOCH)

# Each starts a make of its own in the same folder, so they run one after the other.
dist: | $(filter deb,$(MAKECMDGOALS))
release: | $(filter deb dist,$(MAKECMDGOALS))

.PHONY: release test-release
release: deps-static  ## the Debian package, the tarball, the chart package, two OCI image archives and an SBOM: build/release
	@packaging/release/libraries outdated
	@$(MAKE) --no-print-directory deb-package dist-tarball
	@packaging/release/assemble $(OUT) $(PACKAGE_VERSION) $(SOURCE_DATE_EPOCH)
test-release: deps-chart  ## make a release, check its files and run a member from its image; needs root and Helm
	@$(MAKE) --no-print-directory release
	@RELEASE=$(OUT)/release $(E2E_ENV) test/run test/chart/release_test.py

.PHONY: test-guest
GUEST_TESTS := $(sort $(wildcard test/guest/*_test.py))
test-guest: deps-guest  ## make a release and run it on Debian's kernel under qemu: systemd, containerd, power cuts
	@$(MAKE) --no-print-directory release
	@test/guest/build_system build/guest $$(dpkg-deb --field $(OUT)/etcd_*.deb Depends | tr -d ,)
	@GUEST_BUILD=$(OUT) test/run -j 1 -t 7200 $(GUEST_TESTS)

# --- the Helm chart ---
.PHONY: test-chart
test-chart: deps-chart  ## the Helm chart on a real API server, and the dashboard on a real Prometheus; needs root, see test/chart/README.md
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/run -t 3600 $(patsubst %,test/chart/%_test.py,render monitoring split play)

# Dependencies, installation and packages. Included by the Makefile.

# --- dependencies ---
# Nothing else in the tree installs anything. A | separates the names that a package has in different Debian releases.
LLHTTP_DEV := $(if $(LLHTTP_SRC),node-llhttp,$(if $(wildcard /usr/include/llhttp.h),libllhttp-dev,libllhttp-dev|node-llhttp))
DEPS_LIBRARIES := libprotobuf-dev libasio-dev libssl-dev libnghttp2-dev libmimalloc-dev libleveldb-dev libsnappy-dev \
  libabsl-dev libcli11-dev nlohmann-json3-dev libyaml-dev libspdlog-dev libc-ares-dev libcrypt-dev libedit-dev zlib1g-dev \
  libdeflate-dev libpugixml-dev
DEPS_BUILD := ca-certificates g++ protobuf-compiler $(DEPS_LIBRARIES) $(LLHTTP_DEV) libgoogle-perftools4t64|libgoogle-perftools4
DEPS_STATIC := $(DEPS_BUILD) dpkg-dev
DEPS_TEST := $(DEPS_STATIC) doctest-dev python3 git procps openssl curl clang-format-19 shellcheck flake8 mypy pkgconf
DEPS_BENCH := $(DEPS_TEST) nghttp2-client valgrind strace libfuse3-dev e2fsprogs
DEPS_CLANG := $(DEPS_TEST) clang-19 libclang-rt-19-dev llvm-19 mold clang-tidy-22
DEPS_CHART := $(DEPS_TEST) python3-yaml iproute2 skopeo umoci
DEPS_BROWSER := $(DEPS_TEST) chromium chromium-driver python3-selenium libnss3-tools fonts-dejavu-core
DEPS_ARM64 := $(DEPS_TEST) g++-aarch64-linux-gnu qemu-user
DEPS_GUEST := $(DEPS_TEST) qemu-system-x86 kmod e2fsprogs xfsprogs
DEPS_INTEROP := $(DEPS_TEST) python3-etcd3 python3-etcd3gw python3-prometheus-client sslscan debootstrap systemd-container \
  iproute2 python3-hpack

# $(call install,PACKAGES) installs the missing ones. Of alternative names it takes the first that apt knows, or else the last.
# The package lists are updated only if the first attempt fails.
install = @is_there() { [ "$$(dpkg-query -W -f '$${db:Status-Status}' "$$1" 2>/dev/null)" = installed ]; }; \
  has() { for one in $${1//|/ }; do is_there $$one && return; done; return 1; }; \
  missing=$$(for p in $(foreach package,$(1),'$(package)'); do has "$$p" || echo "$$p"; done); \
  [ -z "$$missing" ] && exit 0; \
  names() { for all in $$missing; do for p in $${all//|/ }; do [ -n "$$(apt-cache madison $$p 2>/dev/null)" ] && break; done; \
    echo $$p; done; }; \
  root=; [ "$$(id -u)" = 0 ] || root=sudo; \
  get="$$root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y --no-install-recommends"; \
  echo "  DEPS  installing:" $$missing; \
  $$get $$(names) || { $$root apt-get update && $$get $$(names); }

.PHONY: deps deps-static deps-test deps-bench deps-clang deps-fuzz deps-chart deps-browser deps-model deps-arm64 deps-guest deps-interop
deps:  ## install what the build needs and is missing (Debian packages; sudo only if needed)
	$(call install,$(DEPS_BUILD))
deps-static:  ## ... and what the static programs need, with the source of Debian's mimalloc in build/mimalloc
	$(call install,$(DEPS_STATIC))
	@packaging/source libmimalloc-dev $(MIMALLOC)
deps-test:  ## ... and what the tests need
	$(call install,$(DEPS_TEST))
	@packaging/source libmimalloc-dev $(MIMALLOC)
deps-bench:  ## ... and what the benchmarks need
	$(call install,$(DEPS_BENCH))
deps-clang:  ## ... and what DEV=1, lint, sanitize and fuzz need
	$(call install,$(DEPS_CLANG))
deps-fuzz: deps-clang
deps-chart:  ## ... and what test-chart needs (Helm, promtool, Compose and Kubernetes are not installed)
	$(call install,$(DEPS_CHART))
deps-browser:  ## ... and what test-browser needs
	$(call install,$(DEPS_BROWSER))
deps-model:  ## ... and what model needs
	$(call install,gcc libc6-dev spin)
deps-arm64:  ## ... and what arm64 needs
	$(call install,$(DEPS_ARM64))
deps-guest:  ## ... and what test-guest needs
	$(call install,$(DEPS_GUEST))
deps-interop:  ## ... and what interop needs (Go itself is not installed)
	$(call install,$(DEPS_INTEROP))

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
COMPLETIONS := $(foreach p,etcdctl etcdutl,$(p):bash:bash-completion/completions/$(p) $(p):zsh:zsh/site-functions/_$(p) \
  $(p):fish:fish/vendor_completions.d/$(p).fish)

.PHONY: settings install uninstall deb deb-package dist
settings: all  ## add new server flags to packaging/etcd.default and etcd.conf.yml
	packaging/settings $(OUT)/bin/etcd packaging
install: all  ## install below PREFIX (default /usr/local) and DESTDIR: programs, manual, completions, systemd unit, its user
	install -d $(BINDIR) $(MANDIR)/man1 $(DOCDIR) $(DESTDIR)$(UNITDIR) $(DESTDIR)$(PREFIX)/lib/sysusers.d $(SHARE)/etcd
	install -m 755 $(OUT)/bin/etcd $(BINDIR)/etcd
	strip --strip-debug $(BINDIR)/etcd
	for name in $(NAMES); do ln -sfn etcd $(BINDIR)/$$name; done
	install -m 644 man/*.1 $(MANDIR)/man1/
	install -m 644 $(MANUAL) $(DOCDIR)/
	for c in $(COMPLETIONS); do IFS=: read -r program shell file <<< "$$c"; install -d "$$(dirname "$(SHARE)/$$file")"; \
	  $(OUT)/bin/$$program completion $$shell > "$(SHARE)/$$file"; done
	install -m 644 packaging/etcd.default packaging/etcd.conf.yml packaging/monitoring/* $(SHARE)/etcd/
	sed 's|@BINDIR@|$(PREFIX)/bin|' packaging/etcd.service > $(DESTDIR)$(UNITDIR)/etcd.service
	chmod 644 $(DESTDIR)$(UNITDIR)/etcd.service
	install -m 644 packaging/sysusers.d/etcd.conf $(DESTDIR)$(PREFIX)/lib/sysusers.d/etcd.conf
	@[ -n "$(DESTDIR)" ] || getent passwd etcd >/dev/null || systemd-sysusers $(PREFIX)/lib/sysusers.d/etcd.conf || \
	  echo "The service needs a user: useradd --system --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd"
uninstall:  ## remove what install and install-library put there
	rm -f $(BINDIR)/etcd $(NAMES:%=$(BINDIR)/%) $(patsubst man/%,$(MANDIR)/man1/%,$(wildcard man/*.1))
	rm -f $(DESTDIR)$(UNITDIR)/etcd.service $(DESTDIR)$(PREFIX)/lib/sysusers.d/etcd.conf
	rm -f $(foreach c,$(COMPLETIONS),$(SHARE)/$(lastword $(subst :, ,$(c))))
	rm -rf $(SHARE)/etcd $(DOCDIR) $(INCLUDEDIR)
	rm -f $(LIBDIR)/libetcd.a $(LIBDIR)/pkgconfig/etcd.pc
deb: deps  ## install dependencies, build, and make a Debian package of the programs: build/etcd_VERSION-RELEASE_ARCH.deb
	@$(MAKE) --no-print-directory deb-package
deb-package: all
	@packaging/deb $(OUT) $(PACKAGE_VERSION)

# The modules' archives are thin, and some of their objects have the same name. The allocator is the host's choice, so our
# operators new and delete are made weak, and mimalloc is left out.
WEAKEN_NEW := --wildcard --weaken-symbol='_Zn[wa]m*' --weaken-symbol='_Zd[la]Pv*'
LIBRARY := $(OUT)/library/libetcd.a
$(LIBRARY): $(LIBS_cli)
	$(call begin,AR,$@)
	$(Q)rm -f $@.tmp && for archive in $^; do ar t $$archive; done | xargs ar qcs $@.tmp
	$(Q)objcopy --strip-debug $(WEAKEN_NEW) $@.tmp $@ && rm $@.tmp
.PHONY: install-library
install-library: $(LIBRARY)  ## install the header, static library and pkg-config file for embedding below PREFIX and DESTDIR
	install -d $(INCLUDEDIR) $(LIBDIR)/pkgconfig
	install -m 644 src/lifecycle/server.h $(INCLUDEDIR)/
	install -m 644 $(LIBRARY) $(LIBDIR)/
	sed -e 's|@PREFIX@|$(PREFIX)|' -e 's|@VERSION@|$(VERSION)|' \
	  -e 's|@LIBS@|$(strip $(INSTRUMENT) $(filter-out -lmimalloc,$(LDLIBS))) -pthread|' packaging/etcd.pc > $(LIBDIR)/pkgconfig/etcd.pc
	chmod 644 $(LIBDIR)/pkgconfig/etcd.pc

# --- the static programs ---
# Debian has no archive of mimalloc, so it is compiled from the source of the installed version, with the flags of its CMake
# file. Its operators new and delete are made weak, so that ours replace them, as they do with the shared library.
MIMALLOC := build/mimalloc
$(MIMALLOC)/unpacked:
	$(Q)packaging/source libmimalloc-dev $(@D)
$(OUT)/obj/mimalloc.o: $(MIMALLOC)/unpacked
	$(call begin,CC,mimalloc)
	$(Q)$(CC) $(CFLAGS) -O2 -w -DNDEBUG -DMI_MALLOC_OVERRIDE -fno-builtin-malloc -ftls-model=initial-exec -I$(MIMALLOC)/include \
	  -c -o $@.tmp $(MIMALLOC)/src/static.c
	$(Q)objcopy $(WEAKEN_NEW) $@.tmp $@ && rm $@.tmp

# The linker warns of each function that could load a library. packaging/static_libs.cc keeps them from doing so.
STATIC_LDLIBS := $(filter-out -lmimalloc -lspdlog -lfmt $(ABSL),$(LDLIBS)) -ltinfo -lbsd -lmd
$(STATIC): $(PROGRAM) $(OUT)/obj/packaging/static_libs.o $(OUT)/obj/mimalloc.o $(LINKED_AS)
	$(call begin,LINK,$@)
	$(Q)said=$$($(CXX) -static-pie -pthread -Wl,--build-id=none,--wrap=dlopen,-z,relro,-z,now,-z,noexecstack -o $@ \
	  $(filter %.o,$^) -Wl,--start-group /usr/lib/$(MACHINE)/libabsl_*.a -Wl,--end-group $(STATIC_LDLIBS) 2>&1) || \
	  { echo "$$said" >&2; exit 1; }
	$(Q)for name in $(NAMES); do ln -sfn etcd $(@D)/$$name; done

.PHONY: static dist-tarball
static: deps-static  ## link the programs statically, as for the tarball and the image, into build/static/bin
	@$(MAKE) --no-print-directory $(STATIC)
dist: deps-static  ## static programs that run on any Linux: build/etcd-vVERSION-linux-ARCH.tar.gz
	@$(MAKE) --no-print-directory dist-tarball
dist-tarball: $(STATIC)
	$(call begin,DIST,$(OUT)/etcd-v$(VERSION)-linux.tar.gz)
	$(Q)packaging/dist $(OUT) $(PACKAGE_VERSION) $<

.PHONY: release test-release
release: deps-static  ## the Debian package, the tarball, the chart package and an OCI image archive, with checksums: build/release
	$(call install,python3 git)
	@$(MAKE) --no-print-directory deb-package dist-tarball
	@packaging/release $(OUT) $(PACKAGE_VERSION)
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
test-chart: deps-chart  ## lint and render the Helm chart, then run it on a real API server; needs root, see test/chart/README.md
	@$(MAKE) --no-print-directory all
	@$(E2E_ENV) test/run -t 3600 test/chart/render_test.py test/chart/play_test.py

# A compiler and all libraries from conda-forge, for a Linux whose own are missing or too old. It needs no root.
#   micromamba create -y -f packaging/environment.yml      or: conda env create -f packaging/environment.yml
#   micromamba run -n etcd make run
name: etcd
channels:
  - conda-forge
  - nodefaults
dependencies:
  - gcc >=16
  - gxx >=16
  - binutils
  - make
  - pkgconf
  - asio
  - cli11
  - leveldb
  - libabseil
  - libdeflate
  - libedit
  - libnghttp2
  - libprotobuf
  - libxcrypt
  - mimalloc
  - nlohmann_json
  - openssl
  - pugixml
  - snappy
  - yaml
  - zlib
  # For `make test`
  - curl
  - doctest
  - git
  - gperftools
  - python >=3.15
  - xz

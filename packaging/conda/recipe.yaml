# For rattler-build. scripts/packaging/conda.sh builds, installs and tries the package.
schema_version: 1

context:
  version: "0.1.0"

package:
  name: gossamer
  version: ${{ version }}

source:
  path: ../..

build:
  number: 0
  skip: not linux
  script:
    - >-
      cmake -G Ninja -S . -B build ${CMAKE_ARGS} -DBUILD_TESTING=OFF -DGOSSAMER_BUILD_EXAMPLES=OFF
      -DGOSSAMER_XLA=OFF -DGOSSAMER_UCX=ON -DMPI_C_COMPILER="${PREFIX}/bin/mpicc"
    - cmake --build build -j "${CPU_COUNT}"
    - cmake --install build --prefix "${PREFIX}"

requirements:
  build:
    - ${{ compiler("c") }}
    - ${{ compiler("cxx") }}
    - ${{ stdlib("c") }}
    - cmake >=3.25
    - ninja
    - pkg-config
  host:
    - cli11
    - eigen
    - libboost-headers
    - libhwloc
    - libhwy
    - libxml2-devel  # which pkg-config wants for hwloc
    - libzip
    - ${{ mpi }}
    - nlohmann_json
    - openssl
    - pugixml
    - ucx
  run:
    - openssl >=3  # opened at run time, for secrets

tests:
  - script: gossamer perf --inproc 3 --codec int8 --check -b 64 -e 64K -n 2 -w 1

about:
  summary: Compressed averaging of gradients between ranks, without a master
  license: BSD-3-Clause AND Apache-2.0 AND BSD-3-Clause-Open-MPI AND BSL-1.0 AND MIT AND MPL-2.0 AND Zlib
  license_file:
    - LICENSE
    - licenses/

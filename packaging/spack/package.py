# Never built: a start for whoever packages Gossamer for Spack. Its options are compared with those of CMakeLists.txt by
# tests/install/recipes_check.py. There is no release to fetch yet: spack develop --path CHECKOUT gossamer@0.1.0
from spack_repo.builtin.build_systems.cmake import CMakePackage, generator

from spack.package import *


class Gossamer(CMakePackage):
    """Compressed averaging of gradients and models between the ranks of a program, without a master."""

    license("BSD-3-Clause")

    version("0.1.0")

    variant("tools", default=True, description="Build the gossamer command")
    variant("ucx", default=True, description="Send messages by shared memory and RDMA through UCX")
    variant("rdma", default=True, when="+ucx", description="Use InfiniBand and RoCE")
    variant("mpi", default=True, description="Build the library by which unmodified MPI programs use Gossamer")

    generator("ninja")
    depends_on("c", type="build")
    depends_on("cxx", type="build")
    depends_on("cmake@3.25:", type="build")
    depends_on("pkgconfig", type="build")
    depends_on("boost@1.74:", type="build")  # headers only, which every variant has
    depends_on("eigen@3.3:", type="build")
    depends_on("nlohmann-json@3.10:", type="build")
    depends_on("cli11@2.1:", type="build", when="+tools")
    depends_on("libzip@1.5:", when="+tools")
    depends_on("ucx@1.13:", when="+ucx")
    depends_on("ucx+verbs+rc+ud+dc+mlx5_dv+cma", when="+rdma")  # Spack's default knows TCP and shared memory only
    depends_on("hwloc@2.1:")
    depends_on("highway@1.0.3:")
    depends_on("openssl@3:", type=("build", "run"))  # opened at run time, for secrets
    depends_on("pugixml@1.11:")
    depends_on("mpi", when="+mpi")

    def cmake_args(self):
        args = [
            self.define("BUILD_TESTING", False),
            self.define("GOSSAMER_BUILD_EXAMPLES", False),
            self.define_from_variant("GOSSAMER_BUILD_TOOLS", "tools"),
            self.define_from_variant("GOSSAMER_UCX", "ucx"),
        ]
        if self.spec.satisfies("+mpi"):
            args.append(self.define("MPI_C_COMPILER", self.spec["mpi"].mpicc))
        else:
            args.append(self.define("CMAKE_DISABLE_FIND_PACKAGE_MPI", True))
        return args

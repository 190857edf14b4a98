! Gossamer for Fortran: the functions of gossamer.h under their names. gossamer.h documents them; docs/fortran.md shows
! how they go together. Functions return GOSS_OK or another status, of which goss_last_error() says why.
!
! Arrays may have any rank. Their type and shape are compared with the tensor's. Sections with holes are copied, and the
! result is copied back; goss_iallreduce, which goes on after its return, refuses them, and so do the calls on lists.
!
! The modules are compiled with the user's flags, so they follow these rules:
! - Every procedure is `recursive`. Otherwise -fno-automatic makes threads share the local variables.
! - No result and no local variable is a text of deferred length. Under -fno-automatic gfortran loses such lengths.
! - No assignment allocates, because of -fno-realloc-lhs.
! - What goes to C or to MPI has a named kind, because of -fdefault-integer-8.
! - Types that go to C have no hidden padding, because of -fpack-derived.
module gossamer
  use, intrinsic :: iso_c_binding
  implicit none
  private

  integer(c_int), parameter, public :: GOSS_OK = 0, GOSS_ERR_ARGUMENT = 1, GOSS_ERR_MISMATCH = 2, GOSS_ERR_MEMORY = 3, &
    GOSS_ERR_TIMEOUT = 4, GOSS_ERR_PEER = 5, GOSS_ERR_CORRUPT = 6, GOSS_ERR_NUMERIC = 7, GOSS_ERR_UNSUPPORTED = 8, &
    GOSS_ERR_SYSTEM = 9, GOSS_ERR_INTERNAL = 10
  integer(c_int), parameter, public :: GOSS_FLOAT32 = 0, GOSS_FLOAT64 = 1
  integer(c_int), parameter, public :: GOSS_SUM = 0, GOSS_MEAN = 1, GOSS_MIN = 2, GOSS_MAX = 3
  integer(c_int), parameter, public :: GOSS_TEXT = 0, GOSS_JSON = 1
  integer(c_int), parameter, public :: GOSS_KEEP_UNIFORM = 0, GOSS_KEEP_NEWEST = 1, GOSS_KEEP_UNTIL_TAKEN = 2
  integer(c_int), parameter, public :: GOSS_FULL_WAIT = 0, GOSS_FULL_DROP = 1, GOSS_MAX_ARRAYS = 16
  integer(c_size_t), parameter, public :: GOSS_ANY_SIZE = -1
  integer(c_int), parameter :: GOSS_INT32 = 4, GOSS_INT64 = 5, GOSS_THIS_RANK = -1
  character(*), parameter :: dtype_names(0:3) = [character(21) :: "GOSS_FLOAT32, real(4)", "GOSS_FLOAT64, real(8)", &
                                                 "GOSS_FLOAT16", "GOSS_BFLOAT16"]
  integer(c_size_t), parameter :: value_bytes(0:3) = [4, 8, 2, 2]
  ! Flags such as -freal-8-real-16 change even the kinds of C. This division by zero then stops the compiler.
  integer, parameter :: kinds_of_c_are_unchanged = 1 / merge(1, 0, &
    storage_size(0._c_float) == 32 .and. storage_size(0._c_double) == 64 .and. storage_size(0_c_int) == 32)

  type, public, bind(c) :: goss_comm
    type(c_ptr) :: handle = c_null_ptr
  end type
  type, public, bind(c) :: goss_tensor
    type(c_ptr) :: handle = c_null_ptr
  end type
  type, public, bind(c) :: goss_request
    type(c_ptr) :: handle = c_null_ptr
  end type

  ! The types that a row_type may name. `in_fortran` is what type_of says of an array of that type.
  type :: element_type
    character(10) :: name, in_fortran
    integer(c_int) :: bytes
  end type
  type(element_type), parameter :: element_types(15) = [ &
    element_type("float32", "real(4)", 4), element_type("float64", "real(8)", 8), &
    element_type("int32", "integer(4)", 4), element_type("int64", "integer(8)", 8), &
    element_type("uint32", "integer(4)", 4), element_type("uint64", "integer(8)", 8), &
    element_type("complex64", "complex(4)", 8), element_type("complex128", "complex(8)", 16), &
    element_type("bool", "", 1), element_type("int8", "", 1), element_type("uint8", "", 1), &
    element_type("int16", "", 2), element_type("uint16", "", 2), &
    element_type("float16", "", 2), element_type("bfloat16", "", 2)]
  integer(c_size_t), parameter :: varying = -1
  ! One array of a row_type.
  type, bind(c) :: array_type
    integer(c_int) :: element = 0 ! its place in element_types, or 0 after the last array
    integer(c_int) :: ndim = 0
    integer(c_size_t) :: dims(15) = 0 ! in Fortran's order, so the last may be `varying`
  end type
  type, public, bind(c) :: goss_pool
    type(c_ptr) :: handle = c_null_ptr
    integer(c_size_t) :: row_bytes = 1 ! 0 if the rows vary in size
    type(array_type), private :: arrays(GOSS_MAX_ARRAYS)
  end type
  type, bind(c) :: c_row
    type(c_ptr) :: arrays(GOSS_MAX_ARRAYS) = c_null_ptr
    integer(c_size_t) :: extents(GOSS_MAX_ARRAYS) = 0
    integer(c_int) :: rank = 0, padding = 0
    type(c_ptr) :: memory = c_null_ptr
  end type
  ! A row of varying size, in memory of the library. goss_row_array points to its arrays.
  type, public :: goss_row
    integer(c_int) :: rank = 0 ! of the giver
    type(c_row), private :: in_library
    type(array_type), private :: arrays(GOSS_MAX_ARRAYS)
  end type
  type, public :: goss_pool_info
    logical :: has_ended = .false.
    integer(c_int64_t) :: dropped_rows = 0, waits = 0, model = 0
    integer(c_int64_t) :: arrived_rows = 0, present_runs = 0, finished_runs = 0, lost_runs = 0
  end type
  type, bind(c) :: c_pool_info
    integer(c_size_t) :: struct_size = 0
    integer(c_int) :: has_ended = 0, padding = 0
    integer(c_int64_t) :: dropped_rows = 0, waits = 0, model = 0
    integer(c_int64_t) :: arrived_rows = 0, present_runs = 0, finished_runs = 0, lost_runs = 0
  end type
  type, bind(c) :: c_pool_options
    integer(c_size_t) :: struct_size = 0
    integer(c_int) :: keep = GOSS_KEEP_UNIFORM, padding = 0
    type(c_ptr) :: row_type = c_null_ptr
    integer(c_int) :: stream = 0, when_full = GOSS_FULL_WAIT
    integer(c_size_t) :: queue_rows = 0, min_rows = 0, model_bytes = 0
    type(c_ptr) :: model_type = c_null_ptr
    integer(c_size_t) :: capacity_bytes = 0
    type(c_ptr) :: trainer = c_null_ptr, meet = c_null_ptr
  end type
  ! What a pool is made from. The addresses in `options` are those of the components after it.
  type :: pool_arguments
    type(goss_pool) :: pool
    type(c_pool_options) :: options
    character(kind=c_char), allocatable :: row_type(:), model_type(:), meet(:)
    integer(c_int) :: trainer = 0
    character(100) :: flaw = ""
  end type

  type, public, bind(c) :: goss_bootstrap
    integer(c_int) :: rank, size
    type(c_funptr) :: allgather
    type(c_ptr) :: context
  end type

  ! An entry in a list of arrays. goss_array(x) points to x, a real array of any rank or a scalar. If x has
  ! another type or lacks `target`, gfortran's error names only the first component, so that name says what is wrong.
  type, public, bind(c) :: goss_array
    private
    type(c_ptr) :: real_array_with_target_attribute = c_null_ptr
    integer(c_size_t) :: count = 0
    integer(c_size_t) :: dims(15) = 0 ! row-major
    integer(c_int) :: dtype = GOSS_FLOAT32
    integer(c_int16_t) :: ndim = 0
    logical(c_bool) :: contiguous = .true., exists = .false.
  end type
  ! The last address that is_freed has found, until goss_array meets an array there. The memory may get another owner.
  integer(c_intptr_t), volatile :: known_to_be_freed = 0
  ! How often some lists have been in a call, by a hash of their memory. Threads that race here only shift the looks.
  integer(c_intptr_t), volatile :: counted_memory(0:250) = 0, calls_of_memory(0:250) = 0
  type, bind(c) :: c_array
    type(c_ptr) :: data
    integer(c_int) :: dtype, padding
    integer(c_size_t) :: rows, columns
    integer(c_int) :: mode, end_padding
  end type
  integer(c_int), parameter :: GOSS_ARRAY_BY_CODEC = 0, GOSS_ARRAY_EXACT = int(z"676f0001", c_int), &
                               GOSS_ARRAY_ABSENT = int(z"676f0002", c_int)
  type, public, bind(c) :: goss_samples
    real(c_double) :: weight = 1, loss = 0
  end type

  type, public, bind(c) :: goss_stats
    integer(c_size_t) :: struct_size = 0 ! The module sets this.
    integer(c_int64_t) :: calls = 0, dense_bytes = 0, bytes_sent = 0, bytes_received = 0
    real(c_double) :: seconds = 0, encode_seconds = 0, reduce_seconds = 0, decode_seconds = 0, wait_seconds = 0
    real(c_double) :: residual_norm = 0, device_seconds = 0
  end type

  ! The arguments of goss_tensor_create, for goss_tensor_create_all.
  type, public :: goss_tensor_descriptor
    character(:), allocatable :: name
    integer(c_int) :: dtype = GOSS_FLOAT32
    integer, allocatable :: dims(:)
    character(:), allocatable :: codec ! may be left out
  end type
  type, bind(c) :: c_tensor_descriptor
    integer(c_size_t) :: struct_size
    type(c_ptr) :: name
    integer(c_int) :: dtype, ndim
    type(c_ptr) :: dims, codec
  end type

  public :: goss_comm_create, goss_comm_create_env, goss_comm_destroy, goss_comm_rank, goss_comm_size, goss_barrier
  public :: goss_tensor_create, goss_tensor_create_packed, goss_tensor_create_all, goss_tensor_destroy
  public :: goss_tensor_residual, goss_tensor_set_residual, goss_tensor_save, goss_tensor_load
  public :: goss_comm_broadcast, goss_comm_allgather
  public :: goss_tensor_set_priority, goss_alloc, goss_free
  public :: goss_average, goss_iaverage, goss_allreduce, goss_iallreduce, goss_comm_allreduce, goss_wait, goss_test
  public :: goss_tensor_create_sharded, goss_reduce_scatter, goss_ireduce_scatter, goss_allgather, goss_iallgather
  public :: goss_broadcast, goss_mix, goss_mix_flush, goss_push, goss_pull, goss_last_error, goss_version
  public :: goss_mix_due, goss_mix_dropped, goss_mix_steps, goss_mix_mean, goss_mix_in_place, goss_ibroadcast
  public :: goss_tensor_correct_drift
  public :: goss_mix_moments
  public :: goss_pool_create, goss_pool_destroy, goss_pool_add, goss_pool_deal, goss_pool_ideal, goss_pool_count
  public :: goss_pool_draw, goss_pool_save, goss_pool_load
  public :: goss_pool_finish, goss_pool_query, goss_pool_publish, goss_pool_fetch
  public :: goss_pool_attach, goss_pool_wait, goss_pool_take, goss_pool_add_arrays
  public :: goss_pool_draw_row, goss_pool_take_row, goss_pool_fetch_row, goss_row_array, goss_row_free
  public :: goss_allreduce_arrays, goss_tensors_of_arrays, goss_free_lists, goss_or_stop
  public :: goss_comm_describe, goss_comm_report, goss_comm_stats, goss_tensor_stats

  interface
    integer(c_int) function c_comm_create(bootstrap, config, comm) bind(c, name="goss_comm_create")
      import
      type(goss_bootstrap), intent(in) :: bootstrap
      character(kind=c_char), intent(in) :: config(*)
      type(goss_comm), intent(out) :: comm
    end function
    integer(c_int) function c_comm_create_env(config, comm) bind(c, name="goss_comm_create_env")
      import
      character(kind=c_char), intent(in) :: config(*)
      type(goss_comm), intent(out) :: comm
    end function
    subroutine goss_comm_destroy(comm) bind(c, name="goss_comm_destroy")
      import
      type(goss_comm), value :: comm
    end subroutine
    integer(c_int) function goss_alloc(comm, bytes, memory) bind(c, name="goss_alloc")
      import
      type(goss_comm), value :: comm
      integer(c_size_t), value :: bytes
      type(c_ptr), intent(out) :: memory
    end function
    integer(c_int) function goss_free(comm, memory) bind(c, name="goss_free")
      import
      type(goss_comm), value :: comm
      type(c_ptr), value :: memory
    end function
    integer(c_int) function c_tensor_create(comm, name, dtype, ndim, dims, codec, tensor) &
      bind(c, name="goss_tensor_create")
      import
      type(goss_comm), value :: comm
      character(kind=c_char), intent(in) :: name(*)
      integer(c_int), value :: dtype, ndim
      integer(c_size_t), intent(in) :: dims(*)
      character(kind=c_char), intent(in) :: codec(*)
      type(goss_tensor), intent(out) :: tensor
    end function
    integer(c_int) function c_tensor_create_packed(comm, name, dtype, count, sides, codec, tensor) &
      bind(c, name="goss_tensor_create_packed")
      import
      type(goss_comm), value :: comm
      character(kind=c_char), intent(in) :: name(*), codec(*)
      integer(c_int), value :: dtype, count
      integer(c_size_t), intent(in) :: sides(*)
      type(goss_tensor), intent(out) :: tensor
    end function
    integer(c_int) function c_tensor_create_all(comm, count, descriptors, tensors) bind(c, name="goss_tensor_create_all")
      import
      type(goss_comm), value :: comm
      integer(c_int), value :: count
      type(c_tensor_descriptor), intent(in) :: descriptors(*)
      type(goss_tensor), intent(inout) :: tensors(*)
    end function
    subroutine goss_tensor_destroy(tensor) bind(c, name="goss_tensor_destroy")
      import
      type(goss_tensor), value :: tensor
    end subroutine
    integer(c_int) function c_tensor_set_priority(tensor, priority) bind(c, name="goss_tensor_set_priority")
      import
      type(goss_tensor), value :: tensor
      integer(c_int), value :: priority
    end function
    integer(c_int) function goss_mix_flush(tensor) bind(c, name="goss_mix_flush")
      import
      type(goss_tensor), value :: tensor
    end function
    integer(c_int) function goss_mix_in_place(tensor) bind(c, name="goss_mix_in_place")
      import
      type(goss_tensor), value :: tensor
    end function
    integer(c_int) function goss_tensor_correct_drift(tensor, learning_rate) bind(c, name="goss_tensor_correct_drift")
      import
      type(goss_tensor), value :: tensor
      real(c_double), value :: learning_rate
    end function
    integer(c_int) function goss_mix_steps(tensor, steps) bind(c, name="goss_mix_steps")
      import
      type(goss_tensor), value :: tensor
      integer(c_int64_t), intent(out) :: steps
    end function
    integer(c_int) function goss_mix_due(tensor, due) bind(c, name="goss_mix_due")
      import
      type(goss_tensor), value :: tensor
      integer(c_int), intent(out) :: due
    end function
    integer(c_int) function goss_mix_dropped(comm, dropped) bind(c, name="goss_mix_dropped")
      import
      type(goss_comm), value :: comm
      integer(c_int), intent(out) :: dropped
    end function
    integer(c_int) function c_tensor_save(tensor, buffer, capacity, bytes) bind(c, name="goss_tensor_save")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: buffer
      integer(c_size_t), value :: capacity
      integer(c_size_t), intent(out) :: bytes
    end function
    integer(c_int) function c_tensor_load(tensor, buffer, bytes) bind(c, name="goss_tensor_load")
      import
      type(goss_tensor), value :: tensor
      integer(c_int8_t), intent(in) :: buffer(*)
      integer(c_size_t), value :: bytes
    end function
    integer(c_int) function c_iallreduce(tensor, data, op, request) bind(c, name="goss_iallreduce")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
      integer(c_int), value :: op
      type(goss_request), intent(out) :: request
    end function
    integer(c_int) function c_average(count, tensors, data, mine, all) bind(c, name="goss_average")
      import
      integer(c_int), value :: count
      type(goss_tensor), intent(in) :: tensors(*)
      type(c_ptr) :: data(*) ! not intent(in), from which a compiler may conclude that the arrays stay as they are
      type(goss_samples), intent(in), optional :: mine
      type(goss_samples), intent(inout), target, optional :: all
    end function
    integer(c_int) function c_iaverage(count, tensors, data, mine, all, request) bind(c, name="goss_iaverage")
      import
      integer(c_int), value :: count
      type(goss_tensor), intent(in) :: tensors(*)
      type(c_ptr) :: data(*)
      type(goss_samples), intent(in), optional :: mine
      type(goss_samples), intent(inout), asynchronous, target, optional :: all
      type(goss_request), intent(out) :: request
    end function
    integer(c_int) function c_tensor_create_sharded(comm, name, dtype, ndim, dims, rows, codec, tensor) &
      bind(c, name="goss_tensor_create_sharded")
      import
      type(goss_comm), value :: comm
      character(kind=c_char), intent(in) :: name(*), codec(*)
      integer(c_int), value :: dtype, ndim
      integer(c_size_t), intent(in) :: dims(*)
      integer(c_size_t), value :: rows
      type(goss_tensor), intent(out) :: tensor
    end function
    integer(c_int) function c_tensor_shard(tensor, rank, offset, count) bind(c, name="goss_tensor_shard")
      import
      type(goss_tensor), value :: tensor
      integer(c_int), value :: rank
      integer(c_size_t), intent(out) :: offset, count
    end function
    integer(c_int) function c_reduce_scatter(tensor, data, stride, shard, op) bind(c, name="goss_reduce_scatter")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data, shard
      integer(c_size_t), value :: stride
      integer(c_int), value :: op
    end function
    integer(c_int) function c_ireduce_scatter(tensor, data, stride, shard, op, request) bind(c, name="goss_ireduce_scatter")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data, shard
      integer(c_size_t), value :: stride
      integer(c_int), value :: op
      type(goss_request), intent(out) :: request
    end function
    integer(c_int) function c_allgather(tensor, shard, data, stride) bind(c, name="goss_allgather")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: shard, data
      integer(c_size_t), value :: stride
    end function
    integer(c_int) function c_iallgather(tensor, shard, data, stride, request) bind(c, name="goss_iallgather")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: shard, data
      integer(c_size_t), value :: stride
      type(goss_request), intent(out) :: request
    end function
    integer(c_int) function c_comm_allreduce(comm, in, out, count, dtype, op, codec) bind(c, name="goss_comm_allreduce")
      import
      type(goss_comm), value :: comm
      type(c_ptr), value :: in, out
      integer(c_size_t), value :: count
      integer(c_int), value :: dtype, op
      character(kind=c_char), intent(in) :: codec(*)
    end function
    integer(c_int) function goss_wait(request) bind(c, name="goss_wait")
      import
      type(goss_request), intent(inout) :: request
    end function
    integer(c_int) function goss_test(request, done) bind(c, name="goss_test")
      import
      type(goss_request), intent(inout) :: request
      integer(c_int), intent(out) :: done
    end function
    integer(c_int) function c_pull(tensor, data, messages) bind(c, name="goss_pull")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
      integer(c_int), intent(out) :: messages
    end function
    integer(c_int) function c_tensor_dtype(tensor) bind(c, name="goss_tensor_dtype")
      import
      type(goss_tensor), value :: tensor
    end function
    integer(c_size_t) function c_tensor_count(tensor) bind(c, name="goss_tensor_count")
      import
      type(goss_tensor), value :: tensor
    end function
    integer(c_int) function c_refuse(words) bind(c, name="goss_refuse")
      import
      character(kind=c_char), intent(in) :: words(*)
    end function
    integer(c_int) function c_tensor_check_shape(tensor, ndim, dims) bind(c, name="goss_tensor_check_shape")
      import
      type(goss_tensor), value :: tensor
      integer(c_int), value :: ndim
      integer(c_size_t), intent(in) :: dims(*)
    end function
    pure type(c_ptr) function c_last_error() bind(c, name="goss_last_error")
      import
    end function
    pure type(c_ptr) function c_version() bind(c, name="goss_version")
      import
    end function
    pure integer(c_size_t) function c_strlen(string) bind(c, name="strlen")
      import
      type(c_ptr), value :: string
    end function
  end interface

  interface goss_comm_create
    module procedure create_over_bootstrap
  end interface
  interface goss_comm_allreduce
    module procedure comm_allreduce_float32, comm_allreduce_float64, comm_allreduce_int32, comm_allreduce_int64
  end interface
  interface goss_array
    module procedure array_of_float32, array_of_float64
  end interface
  interface goss_allreduce_arrays
    module procedure allreduce_list, allreduce_from_float32, allreduce_from_float64
  end interface
  interface goss_row_array
    module procedure row_array_float32, row_array_float64, row_array_int8, row_array_int16, row_array_int32, &
      row_array_int64, row_array_complex64, row_array_complex128
  end interface

  ! These take integers of 4 or of 8 bytes, since a program may have -fdefault-integer-8 whether the module has or not.
  interface goss_tensor_create
    module procedure goss_tensor_create, long_tensor_create
  end interface
  interface goss_tensor_create_packed
    module procedure goss_tensor_create_packed, long_tensor_create_packed
  end interface
  interface goss_tensor_create_sharded
    module procedure goss_tensor_create_sharded, long_tensor_create_sharded
  end interface
  interface goss_tensor_set_priority
    module procedure goss_tensor_set_priority, long_tensor_set_priority
  end interface
  interface goss_broadcast
    module procedure goss_broadcast, long_broadcast
  end interface
  interface goss_ibroadcast
    module procedure goss_ibroadcast, long_ibroadcast
  end interface
  interface goss_pool_create
    module procedure goss_pool_create, long_pool_create
  end interface
  interface goss_comm_broadcast
    module procedure goss_comm_broadcast, long_comm_broadcast
  end interface
  interface goss_reduce_scatter
    module procedure goss_reduce_scatter, long_reduce_scatter
  end interface
  interface goss_ireduce_scatter
    module procedure goss_ireduce_scatter, long_ireduce_scatter
  end interface
  interface goss_allgather
    module procedure goss_allgather, long_allgather
  end interface
  interface goss_iallgather
    module procedure goss_iallgather, long_iallgather
  end interface

  ! The C descriptor of an array (Fortran 2018, 18.5.3). `more` has the rank and the type, in an order and in codes of the
  ! compiler's own; a column of `dims` the lower bound, the extent and the bytes between elements.
  type, bind(c) :: descriptor
    type(c_ptr) :: address
    integer(c_size_t) :: element_bytes
    integer(c_int) :: version
    integer(c_int8_t) :: more(4)
    integer(c_intptr_t) :: dims(3, 15)
  end type
  type :: section ! with holes
    type(descriptor) :: array
    integer(c_int8_t), allocatable :: copy(:, :) ! a column for each element
  end type
  abstract interface
    subroutine describes(data, dimensions, copy) bind(c)
      import
      type(*), intent(in) :: data(..)
      integer(c_int), value :: dimensions
      type(descriptor), intent(out) :: copy
    end subroutine
  end interface
  ! Written out one by one: gfortran forgets the type of functions that are declared by procedure(interface).
  interface
    integer(c_int) function goss_comm_rank(comm) bind(c, name="goss_comm_rank")
      import
      type(goss_comm), value :: comm
    end function
    integer(c_int) function goss_comm_size(comm) bind(c, name="goss_comm_size")
      import
      type(goss_comm), value :: comm
    end function
    integer(c_int) function goss_barrier(comm) bind(c, name="goss_barrier")
      import
      type(goss_comm), value :: comm
    end function
    integer(c_int) function c_tensor_residual(tensor, data) bind(c, name="goss_tensor_residual")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
    end function
    integer(c_int) function c_mix(tensor, data) bind(c, name="goss_mix")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
    end function
    integer(c_int) function c_mix_mean(tensor, model, mean) bind(c, name="goss_mix_mean")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: model, mean
    end function
    integer(c_int) function c_mix_moments(tensor, moments) bind(c, name="goss_mix_moments")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: moments
    end function
    integer(c_int) function c_push(tensor, data) bind(c, name="goss_push")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
    end function
    integer(c_int) function c_allreduce(tensor, data, choice) bind(c, name="goss_allreduce")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
      integer(c_int), value :: choice
    end function
    integer(c_int) function c_broadcast(tensor, data, choice) bind(c, name="goss_broadcast")
      import
      type(goss_tensor), value :: tensor
      type(c_ptr), value :: data
      integer(c_int), value :: choice
    end function
  end interface
  include 'gossamer_steps.inc'
contains
  recursive integer(c_int) function create_over_bootstrap(bootstrap, config, comm) result(status)
    type(goss_bootstrap), intent(in) :: bootstrap
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    status = c_comm_create(bootstrap, trim(config) // c_null_char, comm)
  end function

  recursive integer(c_int) function goss_comm_create_env(config, comm) result(status)
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    status = c_comm_create_env(trim(config) // c_null_char, comm)
  end function

  recursive integer(c_int) function goss_tensor_residual(tensor, out) result(status)
    type(goss_tensor), intent(in) :: tensor
    real(c_float), intent(inout), target :: out(..)
    type(section) :: holes
    status = expect(tensor, GOSS_FLOAT32, out)
    if (status == GOSS_OK) status = c_tensor_residual(tensor, values_of(out, holes))
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_allreduce(tensor, data, op) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: op
    type(section) :: holes
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = expect_lasting(tensor, data)
    if (status == GOSS_OK) status = c_allreduce(tensor, values_of(data, holes), op)
    call move(holes, back=.true.)
  end function

  ! Without bind(c) gfortran would pass a copy of a section such as cells%mass, and free that copy at once.
  recursive integer(c_int) function goss_iallreduce(tensor, data, op, request) result(status) bind(c, name="")
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), asynchronous, target :: data(..)
    integer(c_int), intent(in) :: op
    type(goss_request), intent(out) :: request
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (.not. is_contiguous(data)) status = refuse_holes("goss_allreduce")
    if (status == GOSS_OK) status = c_iallreduce(tensor, c_loc(data), op, request)
  end function

  recursive integer(c_int) function goss_broadcast(tensor, data, root) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: root
    type(section) :: holes
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = c_broadcast(tensor, values_of(data, holes), root)
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_ibroadcast(tensor, data, root, request) result(status) bind(c, name="")
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), asynchronous, target :: data(..)
    integer(c_int), intent(in) :: root
    type(goss_request), intent(out) :: request
    interface
      integer(c_int) function c_ibroadcast(tensor, data, root, request) bind(c, name="goss_ibroadcast")
        import
        type(goss_tensor), value :: tensor
        type(c_ptr), value :: data
        integer(c_int), value :: root
        type(goss_request), intent(out) :: request
      end function
    end interface
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (.not. is_contiguous(data)) status = refuse_holes("goss_broadcast")
    if (status == GOSS_OK) status = c_ibroadcast(tensor, c_loc(data), root, request)
  end function

  recursive integer(c_int) function goss_mix(tensor, data) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    type(section) :: holes
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = expect_lasting(tensor, data)
    if (status == GOSS_OK) status = c_mix(tensor, values_of(data, holes))
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_mix_mean(tensor, data) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    type(section) :: holes
    type(c_ptr) :: values
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = expect_lasting(tensor, data)
    if (status /= GOSS_OK) return
    values = values_of(data, holes)
    status = c_mix_mean(tensor, values, values)
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_mix_moments(tensor, moments) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: moments(..)
    type(section) :: holes
    status = expect(tensor, merge(GOSS_FLOAT64, GOSS_FLOAT32, c_tensor_dtype(tensor) == GOSS_FLOAT64), moments)
    if (status == GOSS_OK) status = c_mix_moments(tensor, values_of(moments, holes))
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_push(tensor, data) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), target :: data(..)
    type(section) :: holes
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = c_push(tensor, values_of(data, holes))
  end function

  recursive integer(c_int) function goss_pull(tensor, data, messages) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    integer(c_int), intent(out) :: messages
    type(section) :: holes
    status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status == GOSS_OK) status = c_pull(tensor, values_of(data, holes), messages)
    call move(holes, back=.true.)
  end function

  include 'gossamer_entries.inc'
  include 'gossamer_average.inc'
  include 'gossamer_lists.inc'
  include 'gossamer_reductions.inc'
  include 'gossamer_registration.inc'
  include 'gossamer_state.inc'
  include 'gossamer_bytes.inc'
  include 'gossamer_shards.inc'
  include 'gossamer_pool_creation.inc'
  include 'gossamer_pool.inc'
  include 'gossamer_rows.inc'
  include 'gossamer_row_types.inc'
  include 'gossamer_long_integers.inc'
  include 'gossamer_counting.inc'
  include 'gossamer_reports.inc'
  include 'gossamer_arrays.inc'

  recursive integer(c_int) function refuse(words) result(status)
    character(*), intent(in) :: words
    status = c_refuse(trim(words) // c_null_char)
  end function

  ! For C. A text that is left out becomes the empty text, which stands for the default.
  recursive subroutine spell(text, letters)
    character(*), intent(in), optional :: text
    character(kind=c_char), allocatable, intent(out) :: letters(:)
    integer :: i, length
    length = 0
    if (present(text)) length = len_trim(text)
    allocate (letters(length + 1), source=c_null_char)
    do i = 1, length
      letters(i) = text(i:i)
    end do
  end subroutine
end module

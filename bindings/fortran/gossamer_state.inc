  ! State that outlives calls, for checkpoints and for newcomers. Part of the module `gossamer`, which includes this file.

  ! The state, for a checkpoint; of each rank its own.
  recursive integer(c_int) function goss_tensor_save(tensor, state) result(status)
    type(goss_tensor), intent(in) :: tensor
    integer(c_int8_t), allocatable, intent(out), target :: state(:)
    integer(c_size_t) :: bytes, written
    status = c_tensor_save(tensor, c_null_ptr, 0_c_size_t, bytes)
    if (status /= GOSS_OK) return
    allocate (state(bytes))
    status = c_tensor_save(tensor, c_loc(state), bytes, written)
  end function

  recursive integer(c_int) function goss_tensor_load(tensor, state) result(status)
    type(goss_tensor), intent(in) :: tensor
    integer(c_int8_t), intent(in) :: state(:)
    status = c_tensor_load(tensor, state, size(state, kind=c_size_t))
  end function

  recursive integer(c_int) function goss_tensor_set_residual(tensor, residual) result(status)
    type(goss_tensor), intent(in) :: tensor
    real(c_float), intent(in), target :: residual(..)
    type(section) :: holes
    interface
      integer(c_int) function c_tensor_set_residual(tensor, residual) bind(c, name="goss_tensor_set_residual")
        import
        type(goss_tensor), value :: tensor
        type(c_ptr), value :: residual
      end function
    end interface
    status = expect(tensor, GOSS_FLOAT32, residual)
    if (status == GOSS_OK) status = c_tensor_set_residual(tensor, values_of(residual, holes))
  end function

  ! The array has any type, and the attribute `target`: goss_step_begin writes to it.
  recursive integer(c_int) function goss_comm_keep(comm, name, array) result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    type(*), target :: array(..)
    if (count_of(array) < 0 .or. .not. is_contiguous(array)) then
      status = refuse("goss_comm_keep takes no section with holes, and no array(*)")
      return
    end if
    status = c_comm_keep(comm, trim(name) // c_null_char, c_loc(array), bytes_of(array))
  end function

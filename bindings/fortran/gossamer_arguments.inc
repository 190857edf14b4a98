    ! The body of goss_allreduce_arrays for arrays that are arguments of the call, whatever type the first array has.
    ! Part of gossamer_lists.inc, which includes this file.
    type(goss_comm), intent(in) :: comm
    type(*), intent(inout), target, optional :: a2(..), a3(..), a4(..), a5(..), a6(..), a7(..), a8(..), a9(..), &
      a10(..), a11(..), a12(..), a13(..), a14(..), a15(..), a16(..)
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), optional :: all
    integer, intent(in), optional :: model
    integer(c_int), intent(out), optional :: status
    type(goss_array) :: arrays(16)
    character(200) :: flaws(16)
    integer :: count
    count = 0
    call append(a1, arrays, flaws, count)
    if (present(a2)) call append(a2, arrays, flaws, count)
    if (present(a3)) call append(a3, arrays, flaws, count)
    if (present(a4)) call append(a4, arrays, flaws, count)
    if (present(a5)) call append(a5, arrays, flaws, count)
    if (present(a6)) call append(a6, arrays, flaws, count)
    if (present(a7)) call append(a7, arrays, flaws, count)
    if (present(a8)) call append(a8, arrays, flaws, count)
    if (present(a9)) call append(a9, arrays, flaws, count)
    if (present(a10)) call append(a10, arrays, flaws, count)
    if (present(a11)) call append(a11, arrays, flaws, count)
    if (present(a12)) call append(a12, arrays, flaws, count)
    if (present(a13)) call append(a13, arrays, flaws, count)
    if (present(a14)) call append(a14, arrays, flaws, count)
    if (present(a15)) call append(a15, arrays, flaws, count)
    if (present(a16)) call append(a16, arrays, flaws, count)
    call report(allreduce_entries(comm, arrays(:count), flaws(:count), op, mine, all, model), status)

    ! The body of goss_allreduce_arrays for arrays that are arguments of the call, whatever type the first array has.
    ! Part of gossamer_lists.inc, which includes this file.
    type(goss_comm), intent(in) :: comm
    type(*), intent(inout), target, optional :: a2(..), a3(..), a4(..), a5(..), a6(..), a7(..), a8(..), a9(..), &
      a10(..), a11(..), a12(..), a13(..), a14(..), a15(..), a16(..)
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), target, optional :: all
    integer, intent(in), optional :: model
    integer(c_int), intent(out), optional :: status
    integer, intent(in), optional :: exact(:)
    type(goss_array) :: arrays(16)
    character(200) :: flaw
    integer :: last, wrong
    last = 0
    wrong = 0
    flaw = ""
    call put(a1, 1, arrays, last, wrong, flaw)
    if (present(a2)) call put(a2, 2, arrays, last, wrong, flaw)
    if (present(a3)) call put(a3, 3, arrays, last, wrong, flaw)
    if (present(a4)) call put(a4, 4, arrays, last, wrong, flaw)
    if (present(a5)) call put(a5, 5, arrays, last, wrong, flaw)
    if (present(a6)) call put(a6, 6, arrays, last, wrong, flaw)
    if (present(a7)) call put(a7, 7, arrays, last, wrong, flaw)
    if (present(a8)) call put(a8, 8, arrays, last, wrong, flaw)
    if (present(a9)) call put(a9, 9, arrays, last, wrong, flaw)
    if (present(a10)) call put(a10, 10, arrays, last, wrong, flaw)
    if (present(a11)) call put(a11, 11, arrays, last, wrong, flaw)
    if (present(a12)) call put(a12, 12, arrays, last, wrong, flaw)
    if (present(a13)) call put(a13, 13, arrays, last, wrong, flaw)
    if (present(a14)) call put(a14, 14, arrays, last, wrong, flaw)
    if (present(a15)) call put(a15, 15, arrays, last, wrong, flaw)
    if (present(a16)) call put(a16, 16, arrays, last, wrong, flaw)
    call report(allreduce_entries(comm, arrays(:last), wrong, flaw, size(arrays), op, mine, all, model, exact), status)

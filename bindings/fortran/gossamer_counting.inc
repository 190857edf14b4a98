  ! The library's texts count the arrays of a list from 0, and Fortran counts from 1. The tensors of a list keep their
  ! names, on which saved states and random numbers depend. Part of the module `gossamer`, which includes this file.

  ! Copies a text of the library into `words`, as far as it fits, and sets `length` to its whole new length. The tensor
  ! number i of a list is the array at places(i), or at i without `places`.
  !
  !   'array 1 of model 0, …'   becomes   'array 2 of the list of model 0, …'
  !   arrays[1]                 becomes   array 2 of the list
  !   tensors[1]                becomes   tensor 2 of the list
  pure recursive subroutine count_from_one(text, words, length, places)
    character(*), intent(in) :: text
    character(*), intent(out) :: words
    integer, intent(out) :: length
    integer, intent(in), optional :: places(:)
    integer :: at, number, next
    words = ""
    length = 0
    at = 1
    do while (at <= len(text))
      call find_number(text, at, "'array ", " of model ", number, next)
      if (number > 0) then
        if (present(places)) then
          if (number <= size(places)) number = places(number)
        end if
        call add_place("'array", number, words, length)
        call add_text(" of model ", words, length)
      else if (at == 1 .or. text(max(at - 2, 1):at - 1) == ": ") then ! Elsewhere the words are a tensor's name.
        call find_number(text, at, "arrays[", "]", number, next)
        if (number == 0) call find_number(text, at, "tensors[", "]", number, next)
        if (number > 0) call add_place(text(at:at + index(text(at:), "s[") - 2), number, words, length)
      end if
      if (number == 0) call add_text(text(at:at), words, length)
      at = merge(next, at + 1, number > 0)
    end do
  end subroutine

  ! If text(at:) begins with `before`, digits and `after`, `number` gets 1 more than the digits say, and text(next:) is
  ! the rest. Otherwise `number` gets 0.
  pure recursive subroutine find_number(text, at, before, after, number, next)
    character(*), intent(in) :: text, before, after
    integer, intent(in) :: at
    integer, intent(out) :: number, next
    integer :: first, digits, i
    number = 0
    first = at + len(before)
    next = first
    if (first > len(text)) return
    if (text(at:first - 1) /= before) return
    digits = verify(text(first:), "0123456789") - 1
    next = first + digits + len(after)
    if (digits < 1 .or. digits > 9 .or. next - 1 > len(text)) return
    if (text(first + digits:next - 1) /= after) return
    do i = first, first + digits - 1
      number = 10 * number + iachar(text(i:i)) - iachar("0")
    end do
    number = number + 1
  end subroutine

  ! Uses no `write`, since the program may call goss_last_error within a `write` of its own.
  pure recursive subroutine add_place(noun, place, words, length)
    character(*), intent(in) :: noun
    integer, intent(in) :: place
    character(*), intent(inout) :: words
    integer, intent(inout) :: length
    integer :: power
    call add_text(noun, words, length)
    call add_text(" ", words, length)
    do power = 9, 0, -1
      if (place >= 10**power) call add_text(achar(iachar("0") + mod(place / 10**power, 10)), words, length)
    end do
    call add_text(" of the list", words, length)
  end subroutine

  pure recursive subroutine add_text(text, words, length)
    character(*), intent(in) :: text
    character(*), intent(inout) :: words
    integer, intent(inout) :: length
    if (length + len(text) <= len(words)) words(length + 1:length + len(text)) = text
    length = length + len(text)
  end subroutine

  ! count_from_one for a string of C.
  pure recursive subroutine copy_from_one(string, words, length, places)
    type(c_ptr), intent(in) :: string
    character(*), intent(out) :: words
    integer, intent(out) :: length
    integer, intent(in), optional :: places(:)
    character(c_strlen(string)), allocatable :: text(:) ! A description may be too long for the stack.
    interface
      pure subroutine c_strncpy(to, from, bytes) bind(c, name="strncpy") ! c_f_pointer is not pure.
        import
        character(kind=c_char), intent(out) :: to(*)
        type(c_ptr), value :: from
        integer(c_size_t), value :: bytes
      end subroutine
    end interface
    allocate (text(1))
    call c_strncpy(text, string, len(text, c_size_t))
    call count_from_one(text(1), words, length, places)
  end subroutine

  pure recursive integer function length_from_one(string, places) result(length)
    type(c_ptr), intent(in) :: string
    integer, intent(in), optional :: places(:)
    character(0) :: nothing
    call copy_from_one(string, nothing, length, places)
  end function

  ! Only a call itself knows which of its arrays were absent.
  recursive subroutine name_places_in_error(places)
    integer, intent(in) :: places(:)
    character(length_from_one(c_last_error(), places)) :: words
    integer :: length
    integer(c_int) :: ignored
    call copy_from_one(c_last_error(), words, length, places)
    ignored = refuse(words)
  end subroutine

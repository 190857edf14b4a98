! The network of train.py, in Fortran. It predicts a cell's change in one step, from the 3 x 3 cells around it.
module surrogate
  implicit none
  private
  public :: network, predicted_change

  ! The parameters in PyTorch's order. A matrix has PyTorch's dimensions reversed: Linear(9, 32).weight is [32, 9].
  type :: network
    sequence
    real :: weight1(9, 32) = 0, bias1(32) = 0
    real :: weight2(32, 32) = 0, bias2(32) = 0
    real :: weight3(32, 1) = 0, bias3(1) = 0
  end type
contains
  pure real function predicted_change(net, patch)
    type(network), intent(in) :: net
    real, intent(in) :: patch(3, 3)
    real :: hidden(32), output(1)
    hidden = tanh(matmul(reshape(patch, [9]), net%weight1) + net%bias1)
    hidden = tanh(matmul(hidden, net%weight2) + net%bias2)
    output = matmul(hidden, net%weight3) + net%bias3
    predicted_change = output(1)
  end function
end module

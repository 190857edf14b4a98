! Outer steps move the arrays of a packed vector as they move the same arrays in tensors of their own.
program packed
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_tensor) :: of_model, of_layer, of_bias
  real(c_float) :: layer(37, 24) = 0, bias(5) = 0, model(37 * 24 + 5) = 0, move(37 * 24 + 5)
  integer :: step, i

  call goss_or_stop(goss_comm_create_env("mixing=mean outer=iso", comm))
  if (goss_tensor_create_packed(comm, "model", GOSS_FLOAT32, [shape(layer), size(bias)], of_model) /= &
      GOSS_ERR_ARGUMENT) error stop "three sides have passed"
  call goss_or_stop(goss_tensor_create_packed(comm, "model", GOSS_FLOAT32, [shape(layer), size(bias), 1], of_model))
  call goss_or_stop(goss_mix_in_place(of_model))
  call goss_or_stop(goss_tensor_create(comm, "layer", GOSS_FLOAT32, shape(layer), of_layer))
  call goss_or_stop(goss_tensor_create(comm, "bias", GOSS_FLOAT32, shape(bias), of_bias))
  do step = 1, 3
    move = [(sin(real(i * i * step + goss_comm_rank(comm), c_float)), i = 1, size(move))]
    model = model + move
    layer = layer + reshape(move, shape(layer))
    bias = bias + move(size(layer) + 1:)
    call goss_or_stop(goss_mix(of_model, model))
    call goss_or_stop(goss_mix(of_layer, layer))
    call goss_or_stop(goss_mix(of_bias, bias))
  end do
  if (any(abs(model - [layer, bias]) > 1e-3)) error stop "the packed arrays have other shapes"
  call goss_tensor_destroy(of_model)
  call goss_tensor_destroy(of_layer)
  call goss_tensor_destroy(of_bias)
  call goss_comm_destroy(comm)
end program

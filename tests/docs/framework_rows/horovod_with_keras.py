"""The same under Keras, and under mpirun."""

import keras
import numpy

YOU_WRITE
hvd.init()
model = keras.Sequential([keras.Input((100,)), keras.layers.Dense(100)])
model.compile(hvd.DistributedOptimizer(keras.optimizers.SGD()), "mse")
x = numpy.random.default_rng(hvd.rank()).normal(size=(64, 100))
model.fit(x, x, callbacks=[hvd.callbacks.BroadcastGlobalVariablesCallback(0)], verbose=0)
assert hvd.size() == 2 and (hvd.allreduce(model.get_weights()[0]) == model.get_weights()[0]).all()

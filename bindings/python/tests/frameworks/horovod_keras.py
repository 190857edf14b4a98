"""gossamer.horovod.keras on two ranks."""

import tempfile
import unittest

import keras
import numpy

import gossamer.horovod.keras as hvd
from tests.frameworks.keras_fit import fit, flat, network


class Script(unittest.TestCase):
    def setUp(self):
        hvd.init()
        self.addCleanup(hvd.shutdown)

    def test_the_usual_script_warms_up_saves_and_goes_on(self):
        model = network(has_input=False)
        model.compile(hvd.DistributedOptimizer(keras.optimizers.SGD(0.2), compression=hvd.Compression.fp16), "mse")
        start = hvd.callbacks.BroadcastGlobalVariablesCallback(0)
        warmup = hvd.callbacks.LearningRateWarmupCallback(initial_lr=0.2, warmup_epochs=2)
        later = hvd.callbacks.LearningRateScheduleCallback(initial_lr=0.2, multiplier=0.1, start_epoch=3)
        history = fit(model, [start, hvd.callbacks.MetricAverageCallback(), warmup, later], epochs=4)
        numpy.testing.assert_allclose(history["lr"], [0.15, 0.2, 0.2, 0.02], rtol=1e-6)
        with tempfile.TemporaryDirectory() as folder:
            model.save(f"{folder}/model.keras")
            loaded = hvd.load_model(f"{folder}/model.keras", compression="int8")
        fit(loaded, [])
        self.assertNotEqual(flat(loaded).tobytes(), flat(model).tobytes())
        self.assertEqual(len(set(hvd.allgather_object((flat(loaded).tobytes(), *history["loss"])))), 1)

    def test_collectives(self):
        rank = hvd.rank()
        self.assertEqual(hvd.allreduce(rank + 1.0), 1.5)
        self.assertEqual(hvd.allreduce(keras.ops.ones(3) * (rank + 1), op=hvd.Sum).tolist(), [3, 3, 3])
        self.assertEqual(hvd.allreduce([rank, 5 - rank], op=hvd.Max).tolist(), [1, 5])
        self.assertEqual(hvd.allgather([[rank, 7]] * (rank + 1)).tolist(), [[0, 7], [1, 7], [1, 7]])
        self.assertEqual(hvd.broadcast(10 + rank, 1, name="epoch"), 11)
        model = network()
        hvd.broadcast_variables(model.weights, 1)
        numpy.testing.assert_array_equal(flat(model), flat(network(1)))

"""gossamer.horovod.keras on two ranks."""

import tempfile
import unittest

import keras
import numpy

import gossamer.horovod.keras as hvd
from tests.frameworks.keras_fit import fit, flat, network
from tests.pickles import no_unpickling


class Script(unittest.TestCase):
    def setUp(self):
        hvd.init()
        self.addCleanup(hvd.shutdown)

    def test_the_usual_script_warms_up_saves_and_goes_on(self):
        model = network(has_input=False)
        model.compile(hvd.DistributedOptimizer(keras.optimizers.SGD(0.2), compression=hvd.Compression.fp16), "mse")
        start = hvd.callbacks.BroadcastGlobalVariablesCallback(0)
        warmup = hvd.callbacks.LearningRateWarmupCallback(initial_lr=0.2, warmup_epochs=2)
        later = hvd.callbacks.LearningRateScheduleCallback(initial_lr=0.2, multiplier=0.1, start_epoch=2)
        history = fit(model, [start, hvd.callbacks.MetricAverageCallback(), warmup, later], epochs=4)
        numpy.testing.assert_allclose(history["lr"], [0.15, 0.2, 0.2, 0.02], rtol=1e-6)
        with tempfile.TemporaryDirectory() as folder:
            model.save(f"{folder}/model.keras")
            loaded = hvd.load_model(f"{folder}/model.keras", compression="int8")
        fit(loaded, [])
        self.assertNotEqual(flat(loaded).tobytes(), flat(model).tobytes())
        self.assertEqual(len(set(hvd.allgather_object((flat(loaded).tobytes(), *history["loss"])))), 1)

    def test_a_schedule_follows_the_steps_on_which_the_ranks_agree_for_each_fit(self):
        model = network()
        model.compile(hvd.DistributedOptimizer(keras.optimizers.SGD()), "mse", jit_compile=False)
        start = hvd.callbacks.BroadcastGlobalVariablesCallback(numpy.int64(0))
        schedule = hvd.callbacks.LearningRateScheduleCallback(0.1, lambda epoch: epoch, staircase=False)
        for steps in 4, 2:
            history = fit(model, [start, schedule], steps_per_epoch=hvd.allreduce(steps + hvd.rank(), op=hvd.Min))
            numpy.testing.assert_allclose(history["lr"], [0.1 * (steps - 1) / steps], rtol=1e-6)

    def test_one_rank_loads_a_model_and_a_plain_optimiser_averages_metrics(self):
        model = network()
        model.compile("sgd", "mse", jit_compile=False)
        with no_unpickling():
            losses = fit(model, [hvd.callbacks.MetricAverageCallback()], count=16)["loss"]
        if hvd.rank() == 0:
            with tempfile.TemporaryDirectory() as folder:
                model.save(f"{folder}/model.keras")
                numpy.testing.assert_array_equal(flat(hvd.load_model(f"{folder}/model.keras")), flat(model))
        self.assertEqual(hvd.allgather_object(losses), [losses] * 2)

    def test_a_rank_in_a_collective_and_a_rank_in_the_step_of_one_of_two_optimisers(self):
        variable = keras.Variable(numpy.zeros(3, "float32"))
        optimizers = [hvd.DistributedOptimizer(keras.optimizers.SGD(1.0)) for _ in range(2)]
        for optimizer in optimizers:
            optimizer.apply([keras.ops.ones(3)], [variable])
        self.assertEqual(hvd.allreduce(variable).tolist(), [-2] * 3)
        with self.assertRaisesRegex(Exception, "rank 0 is in the optimiser's step; rank 1 is in a collective of hvd"):
            hvd.barrier() if hvd.rank() else optimizers[1].apply([keras.ops.ones(3)], [variable])
            variable.numpy()

    def test_what_is_missing_is_named(self):
        with self.assertRaisesRegex(AttributeError, "no 'BestModelCheckpoint': take keras.callbacks.ModelCheckpoint"):
            hvd.callbacks.BestModelCheckpoint()

    def test_allreduce_gives_the_values_and_types_of_numpy(self):
        ops = {hvd.Sum: "sum", hvd.Average: "mean", hvd.Min: "min", hvd.Max: "max", hvd.Product: "prod"}
        for dtype in "bool", "uint8", "int8", "int32", "int64", "bfloat16", "float32", "float64":
            both = numpy.array([[0, 120, -7], [3, 100, 2]]).astype(dtype)
            for op, name in ops.items():
                for given in both, both[:, 1]:
                    got, wanted = hvd.allreduce(given[hvd.rank()], op=op), getattr(numpy, name)(given, axis=0)
                    self.assertEqual((got.dtype, got.tolist()), (wanted.dtype, wanted.tolist()), (dtype, op))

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

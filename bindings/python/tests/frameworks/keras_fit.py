"""gossamer.keras on two ranks, under the backend that KERAS_BACKEND names."""

import contextlib
import io
import os
import tempfile
import unittest
import warnings

import keras
import numpy

import gossamer
import gossamer.keras
from gossamer.keras import MeanMetrics, Outer, SameStart, average, state_of

WORLD = gossamer.Comm()
RANK = WORLD.rank
BACKEND = keras.backend.backend()
# Under PyTorch compiling takes minutes, and a C++ compiler.
COMPILES = (False, True) if BACKEND != "torch" or os.environ.get("GOSSAMER_FULL") else (False,)


def samples(rank, count=64):
    x = numpy.random.default_rng(rank).integers(50, size=(count, 4))
    return x, numpy.sin(x[:, :2]).astype("float32")


def network(seed=RANK, has_input=True):
    keras.utils.set_random_seed(seed)
    layers = [keras.layers.Embedding(50, 24), keras.layers.Flatten(), keras.layers.Dense(128, "tanh")]
    return keras.Sequential([keras.Input((4,), dtype="int32")] * has_input + layers + [keras.layers.Dense(2)])


def flat(model):
    return numpy.concatenate([numpy.ravel(each) for each in model.get_weights()])


def fit(model, callbacks=None, count=64, **options):
    """Unless told otherwise in four steps."""
    callbacks = [SameStart(), MeanMetrics()] if callbacks is None else callbacks
    options = {"batch_size": 16, "shuffle": False, "verbose": 0, **options}
    return model.fit(*samples(RANK, count), callbacks=callbacks, **options).history


class Case(unittest.TestCase):
    def averaged(self, optimizer=None, config="codec=int8", model=None, jit_compile=False, **options):
        model = model or network()
        optimizer = average(optimizer or keras.optimizers.Adam(1e-2), config)
        self.addCleanup(state_of(optimizer).close)
        model.compile(optimizer, "mse", jit_compile=jit_compile, **options)
        return model

    def expect_same(self, model):
        self.assertEqual(len(set(WORLD.allgather(flat(model)))), 1)
        self.assertTrue(numpy.isfinite(flat(model)).all())


class Gradients(Case):
    def test_ranks_train_as_one_process_on_the_batches_of_both(self):
        def sgd(passes):
            return keras.optimizers.SGD(0.1, 0.9, global_clipnorm=0.5, gradient_accumulation_steps=passes)

        both = [numpy.concatenate([samples(rank)[i].reshape(4, 16, -1) for rank in (0, 1)], 1) for i in (0, 1)]
        for passes in None, 2:
            alone = network(0)
            alone.compile(sgd(passes), "mse", jit_compile=False)
            alone.fit(*(each.reshape(128, -1) for each in both), batch_size=32, shuffle=False, verbose=0)
            self.assertGreater(abs(flat(alone) - flat(network(0))).max(), 1e-3)
            for compiles in COMPILES:
                model = self.averaged(sgd(passes), "codec=identity", jit_compile=compiles)
                fit(model)
                self.assertEqual(model.jit_compile, compiles)
                self.expect_same(model)
                numpy.testing.assert_allclose(flat(model), flat(alone), atol=1e-6)
                tensors = state_of(model.optimizer)._tensors.values()
                self.assertEqual(sum(each.stats().dense_bytes for each in tensors), 4 * flat(model).nbytes)

    def test_int8_learns_with_few_bytes_and_the_ranks_see_the_same_metrics(self):
        model = self.averaged(jit_compile=COMPILES[-1], steps_per_execution=2)
        losses = fit(model, epochs=6)["loss"]
        self.assertLess(losses[-1], losses[0] / 2)
        self.assertEqual(len(set(WORLD.allgather(numpy.array(losses)))), 1)
        self.expect_same(model)
        before = state_of(model.optimizer).stats()  # with the weights that rank 0 has sent at the start
        fit(model, [])
        after = state_of(model.optimizer).stats()
        self.assertLess(2.5 * (after.bytes_sent - before.bytes_sent), after.dense_bytes - before.dense_bytes)

    def test_a_model_that_the_first_batch_builds(self):
        model = self.averaged(model=network(has_input=False))
        fit(model)
        self.expect_same(model)

    def test_an_overflow_on_one_rank_is_skipped_by_all(self):
        keras.config.set_dtype_policy("mixed_float16")
        self.addCleanup(keras.config.set_dtype_policy, "float32")
        for compiles in COMPILES:
            model = self.averaged(jit_compile=compiles)
            model.optimizer.initial_scale = 64.0
            weights = numpy.ones(64, "float32")
            weights[20] = 1e30 if RANK == 1 else 1
            fit(model, sample_weight=weights)
            self.expect_same(model)
            self.assertEqual([int(model.optimizer.iterations), float(model.optimizer.dynamic_scale)], [3, 32])

    def test_a_step_of_ones_own_is_the_plain_one_with_scale_loss_and_without(self):
        keras.config.set_dtype_policy("mixed_float16")
        self.addCleanup(keras.config.set_dtype_policy, "float32")
        variable, optimizer = keras.Variable(numpy.zeros(3, "float32")), average(keras.optimizers.SGD(1.0))
        gradient = keras.ops.ones(3) * 2 * RANK
        with state_of(optimizer):
            optimizer.apply([gradient], [variable])
            moves = [-variable.numpy()[0]]
            for scale in lambda loss: loss, optimizer.scale_loss:
                variable.assign(numpy.zeros(3))
                if BACKEND == "jax":  # where a LossScaleOptimizer has no `apply`
                    values = [each.value for each in optimizer.variables]
                    (moved,), after = optimizer.stateless_apply(values, [scale(gradient)], [variable.value])
                    self.assertEqual([each.dtype for each in after], [each.dtype for each in values])
                    variable.assign(moved)
                else:
                    optimizer.apply([scale(gradient)], [variable])
                moves.append(-variable.numpy()[0])
        self.assertEqual(moves, [1, 1, 1])

    def test_float8_notes_the_largest_input_of_all_ranks(self):
        model = keras.Sequential([keras.Input((4,)), keras.layers.Dense(4)])
        model.quantize("float8")
        self.averaged(model=model, jit_compile=COMPILES[-1])
        model.fit(numpy.full((4, 4), 1.0 + 9 * RANK), numpy.ones((4, 4)), verbose=0, callbacks=[SameStart()])
        self.assertEqual(model.layers[0].inputs_amax_history.numpy().max(), 10)
        self.expect_same(model)

    def test_a_key_of_outer_steps_is_refused(self):
        with self.assertRaisesRegex(gossamer.ArgumentError, "every=30 is for outer steps"):
            average("sgd", "every=30")

    def test_a_saved_model_is_plain_and_resumes_to_the_bit(self):
        model = self.averaged(config="codec=topk:ratio=0.05")
        fit(model)
        with tempfile.TemporaryDirectory() as folder:
            model.save(f"{folder}/model.keras")
            loaded = keras.saving.load_model(f"{folder}/model.keras")
        self.assertIs(type(loaded.optimizer), type(keras.optimizers.Adam()))
        with self.assertRaisesRegex(ValueError, "averages nothing"):
            fit(loaded)
        with state_of(average(loaded.optimizer, "codec=topk:ratio=0.05")) as state:
            of_earlier_versions = {"sample of the weights of call 0": b""}
            state.load_state_dict({**state_of(model.optimizer).state_dict(), **of_earlier_versions})
            with contextlib.redirect_stderr(io.StringIO()) as said:
                for each in model, loaded:
                    fit(each)
        self.assertEqual(said.getvalue().count("resumes at step "), 1)
        numpy.testing.assert_array_equal(flat(loaded), flat(model))

    def test_one_rank_has_loaded_a_checkpoint(self):
        model = self.averaged()
        if RANK == 0:
            model.optimizer.build(model.trainable_variables)
            model.optimizer.iterations.assign(100)
        fit(model)
        self.assertEqual(int(model.optimizer.iterations), 104)

    def test_ranks_that_have_gradients_for_other_variables(self):
        variables = [keras.Variable(numpy.zeros(3, "float32")) for _ in range(2)]
        optimizer = average(keras.optimizers.SGD(1.0))
        with state_of(optimizer):
            optimizer.apply([keras.ops.ones(3) * 2 * (i + 1) if i == RANK else None for i in range(2)], variables)
        self.assertEqual([float(variable.numpy()[0]) for variable in variables], [-1, -2])


class Traps(Case):
    def test_different_models(self):
        for compiles in COMPILES:
            model = self.averaged(jit_compile=compiles)
            with self.assertRaisesRegex(Exception, "different weights"):
                fit(model, [], count=16)
                flat(model)  # JAX tells of an error when a result is used

    def test_rows_of_an_embedding_that_come_apart_later(self):
        model = self.averaged()
        fit(model)
        table = model.weights[0].numpy().copy()
        table[-1] += 0.1 * RANK
        model.weights[0].assign(table)
        with self.assertRaisesRegex(Exception, r"ranks \[1\] have other weights than rank 0, first in '\S*embeddings'"):
            fit(model, [], epochs=2)
            flat(model)

    def test_a_rank_whose_data_end_early_is_named_at_once(self):
        x, y = samples(RANK, 16)
        model = self.averaged(jit_compile=COMPILES[-1])
        with self.assertRaisesRegex(Exception, "rank 0 is in the optimiser's step; rank 1 is in the mean"):
            batches = ((x, y) for _ in range(4 - RANK))
            model.fit(batches, callbacks=[SameStart(), MeanMetrics()], shuffle=False, verbose=0)

    def test_ranks_in_the_steps_of_two_optimisers_or_in_a_call_of_their_own_are_named(self):
        for is_own_call, words in (False, "the optimiser's step .averaging"), (True, "comm.barrier"):
            variable = keras.Variable(numpy.zeros(3, "float32"))
            optimizers = [average(keras.optimizers.SGD(1.0)) for _ in range(2)]
            for optimizer in optimizers:
                self.addCleanup(state_of(optimizer).close)
                optimizer.apply([keras.ops.ones(3)], [variable])
            with self.assertRaisesRegex(Exception, f"rank 0 is in the optimiser's step .*; rank 1 is in {words}"):
                if RANK == 1 and is_own_call:
                    state_of(optimizers[0]).comm.barrier()
                optimizers[RANK].apply([keras.ops.ones(3)], [variable])
                variable.numpy()

    def test_ranks_that_train_other_layers(self):
        variables = [keras.Variable(numpy.zeros(size, "float32")) for size in (2, 3)][: 1 + RANK]
        optimizer = average(keras.optimizers.SGD(1.0))
        with state_of(optimizer), self.assertRaisesRegex(ValueError, r"rank 1 has variable 1 of \(3,\) float32"):
            optimizer.apply([keras.ops.ones(each.shape) for each in variables], variables)

    def test_a_second_optimiser_that_averages_nothing(self):
        model = self.averaged()
        model.critic_optimizer, variable = keras.optimizers.SGD(), keras.Variable(0.0)
        step = keras.callbacks.LambdaCallback(
            on_epoch_begin=lambda *_: model.critic_optimizer.apply([keras.ops.ones(())], [variable])
        )
        with self.assertRaisesRegex(ValueError, "'critic_optimizer' averages nothing"):
            fit(model, [SameStart(), step], count=16)

    def test_different_layers(self):
        model = keras.Sequential([keras.Input((4,)), keras.layers.Dense(5 + RANK), keras.layers.Dense(2)])
        with self.assertRaisesRegex(ValueError, r"kernel' has \(4, 6\) of float32 on rank 1"):
            fit(self.averaged(model=model))

    def test_shards_of_unequal_length(self):
        with self.assertRaisesRegex(ValueError, r"\[4, 5\] steps"):
            fit(self.averaged(), count=64 + RANK)
        with self.assertRaisesRegex(ValueError, r"epochs \[0, 1\]"):
            fit(self.averaged(), epochs=2, initial_epoch=RANK)

    def test_a_rank_that_stops_early_is_named(self):
        model = self.averaged(model=network(0))
        fit(model, [])
        if RANK == 0:
            with self.assertRaisesRegex(Exception, "rank 1"):
                fit(model, [], count=16)
                flat(model)
        state_of(model.optimizer).close()

    def test_early_stopping_goes_by_the_mean(self):
        class Local(keras.callbacks.Callback):
            def on_epoch_end(self, epoch, logs=None):
                logs["score"] = [[5, 4, 3, 2, 1], [5, 5.5, 6, 8, 9]][RANK][epoch]

        stop = keras.callbacks.EarlyStopping("score", mode="min", patience=1)
        history = fit(self.averaged(), [SameStart(), Local(), MeanMetrics(), stop], epochs=5)
        self.assertEqual(history["score"], [5, 4.75, 4.5, 5])

    def test_ranks_that_restore_different_epochs_end_with_the_weights_of_the_root(self):
        class Local(keras.callbacks.Callback):
            def on_epoch_end(self, epoch, logs=None):
                logs["score"] = abs(epoch - RANK)
                epochs.append(flat(self.model))

        for root in 0, 1:
            model, epochs = self.averaged(), []
            best = keras.callbacks.EarlyStopping("score", mode="min", patience=9, restore_best_weights=True)
            fit(model, [SameStart(root), Local(), best], epochs=2)
            numpy.testing.assert_array_equal(flat(model), epochs[root])

    def test_averaged_twice(self):
        optimizer = self.averaged().optimizer
        for again in optimizer, keras.optimizers.LossScaleOptimizer(optimizer):
            with self.assertRaisesRegex(ValueError, "twice"):
                average(again)

    def test_averaged_behind_the_check_for_overflow(self):
        model = network(0)
        model.compile(keras.optimizers.LossScaleOptimizer(self.averaged().optimizer), "mse", jit_compile=False)
        for callbacks in [SameStart()], []:
            with self.assertRaisesRegex(ValueError, "inside a LossScaleOptimizer"):
                fit(model, callbacks)

    def test_a_step_that_was_traced_before(self):
        model = network(0)
        model.compile("sgd", "mse")
        fit(model, [])
        with state_of(average(model.optimizer)) as state:
            try:
                fit(model)
            except ValueError as error:
                self.assertIn("compile it again", str(error))
            else:
                self.assertGreater(state.stats().calls, 0)
                self.expect_same(model)

    if BACKEND == "torch":

        def test_averaged_by_distributed_data_parallel_too(self):
            import torch.distributed as dist

            model = self.averaged(model=network(0))
            store = dist.TCPStore("127.0.0.1", 0, 2, True, wait_for_workers=False) if RANK == 0 else None
            port = int(WORLD.allgather(str(store and store.port).encode())[0])
            dist.init_process_group("gloo", store=store or dist.TCPStore("127.0.0.1", port), rank=RANK, world_size=2)
            self.addCleanup(dist.destroy_process_group)
            with self.assertRaisesRegex(ValueError, "travel twice"):
                fit(model, [])


class OuterSteps(Case):
    def plain(self, config, **options):
        model, outer = network(**options), Outer(config)
        self.addCleanup(outer.state.close)
        model.compile(keras.optimizers.SGD(0.1), "mse", jit_compile=COMPILES[-1])
        return model, outer

    def test_without_codec_and_outer_optimiser_an_exchange_is_the_mean(self):
        alone = network(0)
        alone.compile(keras.optimizers.SGD(0.1), "mse")
        for _ in range(2):
            fit(alone, [])
            alone.set_weights([WORLD.allreduce(numpy.array(each), "mean") for each in alone.get_weights()])
        model, outer = self.plain("every=4 codec=identity outer=none")
        fit(model, [outer], epochs=2)
        self.expect_same(model)
        numpy.testing.assert_allclose(flat(model), flat(alone), atol=1e-6)

    def test_ranks_share_adams_second_moments_and_go_on_from_them(self):
        def of_last_bias(callbacks, steps):
            model = network(0)
            model.compile(keras.optimizers.Adam(0.0), "mse", jit_compile=False)
            fit(model, callbacks, count=80, steps_per_epoch=steps)
            return keras.ops.convert_to_numpy(model.optimizer.variables[-1]).copy()

        outer = Outer("every=4")
        self.addCleanup(outer.state.close)
        fourth, fifth = of_last_bias([], 4), of_last_bias([], 5)
        wanted = fifth + 0.999 * (WORLD.allreduce(fourth.copy(), "mean") - fourth)
        self.assertFalse(numpy.allclose(wanted, fifth, rtol=0.02, atol=0))
        numpy.testing.assert_allclose(of_last_bias([outer], 5), wanted, rtol=0.02)

    def test_int4_learns_and_ends_with_the_same_model(self):
        model, outer = self.plain("every=5 codec=int4", has_input=False)
        losses = fit(model, [outer, MeanMetrics(outer.state.comm)], epochs=16)["loss"]
        self.assertLess(losses[-1], 0.8 * losses[0])
        self.expect_same(model)

    def test_weights_that_are_loaded_between_epochs_or_fits_stay(self):
        model, outer = self.plain("every=3 codec=int4 node=off")
        best = network(7).get_weights()

        def load(*_):
            model.set_weights(best)
            model.optimizer.learning_rate = 0.0

        fit(model, [keras.callbacks.LambdaCallback(on_epoch_end=lambda epoch, _: epoch or load()), outer], epochs=3)
        numpy.testing.assert_array_equal(flat(model), flat(network(7)))
        model.set_weights(network(8).get_weights())
        fit(model, [outer], epochs=2)
        numpy.testing.assert_array_equal(flat(model), flat(network(8)))

    def test_the_best_weights_are_the_same_in_either_order_of_the_callbacks(self):
        results = []
        for order in 1, -1:
            model, outer = self.plain("every=30 codec=identity outer=none")
            first = keras.callbacks.EarlyStopping("loss", mode="max", patience=9, restore_best_weights=True)
            fit(model, [MeanMetrics(outer.state.comm), *[first, outer][::order]], epochs=3)
            self.expect_same(model)
            results.append(flat(model))
        numpy.testing.assert_allclose(*results, atol=1e-6)

    def test_a_later_callback_may_close_the_state_and_counts_may_be_numpys(self):
        model, outer = self.plain("every=3")
        close = keras.callbacks.LambdaCallback(on_train_end=lambda _: outer.state.close())
        fit(model, [outer, close], steps_per_epoch=numpy.int64(4), epochs=numpy.int32(1))
        self.expect_same(model)

    def test_a_rank_with_nan_is_healed_and_a_layer_may_be_unfrozen(self):
        model, outer = network(), Outer("every=2")
        self.addCleanup(outer.state.close)
        model.layers[0].trainable = False
        model.compile(keras.optimizers.Adam(0.01), "mse", jit_compile=False)

        class Spoil(keras.callbacks.Callback):
            def on_train_batch_end(self, batch, logs=None):
                if (batch, RANK) == (0, 0):
                    self.model.layers[-1].bias.assign(numpy.full(2, numpy.nan, "float32"))

        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            fit(model, [Spoil(), outer], count=128)
        self.assertEqual(sum("had NaN" in str(each.message) for each in caught), RANK == 0)
        model.layers[0].trainable = True
        model.compile(keras.optimizers.Adam(0.01), "mse", jit_compile=False)
        fit(model, [outer])
        self.assertTrue(numpy.isfinite(flat(model)).all())
        self.expect_same(model)

    def test_a_text_changes_only_the_keys_that_it_names(self):
        for config, every in ("timeout=600", "30"), ("timeout=600 every=1", "1"):
            comm = self.plain(config)[1].state.comm
            self.assertEqual([comm.config_value(key) for key in ("every", "codec")], [every, "int4"])

    def test_a_checkpoint_goes_on_to_the_bit(self):
        (model, outer), (again, later) = (self.plain("every=3 codec=int4 node=off") for _ in range(2))
        fit(model, [outer])
        again.set_weights(model.get_weights())
        later.load_state_dict(outer.state.state_dict())
        with contextlib.redirect_stderr(io.StringIO()) as said:
            for each, callback in (model, outer), (again, later):
                fit(each, [callback], epochs=2)
        self.assertEqual(said.getvalue().count("resumes at step "), 1)
        numpy.testing.assert_array_equal(flat(again), flat(model))

    def test_bfloat16_weights_that_nobody_changes_come_to_rest(self):
        model = keras.Sequential([keras.Input((4,)), keras.layers.Dense(2, dtype="bfloat16")])
        model.set_weights([numpy.ones((4, 2)), numpy.ones(2)])
        model.compile(keras.optimizers.SGD(0.0), "mse", jit_compile=False)
        outer = Outer("every=1 outer=nesterov:rate=1,momentum=0.9")
        self.addCleanup(outer.state.close)

        class Move(keras.callbacks.Callback):
            def on_train_batch_end(self, batch, logs=None):
                if (batch, RANK) == (0, 0):  # by one unit of bfloat16, of which the momentum makes ten in the mean
                    self.model.layers[0].bias.assign(numpy.full(2, 1 + WORLD.size / 128))

        fit(model, [Move(), outer], count=16 * 80)
        self.assertEqual(list(model.get_weights()[1].astype("float32")), [1 + 10 / 128] * 2)

    def test_an_optimiser_that_averages_too_is_refused(self):
        with self.assertRaisesRegex(ValueError, "plain one"):
            fit(self.averaged(), [self.plain("every=4")[1]])

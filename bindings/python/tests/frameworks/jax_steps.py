"""gossamer.jax on two ranks; under GOSSAMER_XLA=off by callbacks."""

import contextlib
import io
import os
import subprocess
import sys
import unittest

import jax
import jax.numpy as jnp
import numpy

import gossamer
from gossamer._training import xla as _xla
from gossamer.jax import Average, broadcast

jax.config.update("jax_num_cpu_devices", 2)
RANK = int(os.environ["RANK"])
BY_CALLBACK = os.environ.get("GOSSAMER_XLA") == "off"

ON_ONE_CORE = """
import os
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
import jax, gossamer.jax
weights = jax.numpy.ones((512, 512))
average = gossamer.jax.Average(gossamer.Comm("", (0, 1, lambda mine: [mine])), weights)
step = jax.jit(lambda weights: average(weights @ weights) / 512)
for _ in range(20):
    weights = step(weights)
print(weights.mean())
"""


def weights_of(seed):
    random = numpy.random.default_rng(seed)
    layers = [jnp.asarray(random.normal(size=shape) / 10, "float32") for shape in ((71, 301), (301, 3))]
    return {"layers": layers, "bias": jnp.zeros(3)}


def samples(rank, count=16):
    return jnp.asarray(numpy.random.default_rng(rank).normal(size=(count, 71)), "float32")


def loss(weights, x):
    return jnp.mean((jnp.tanh(x @ weights["layers"][0]) @ weights["layers"][1] + weights["bias"] - x[:, :3]) ** 2)


def stepper(average):
    def step(weights, x):
        return jax.tree.map(lambda w, g: w - 0.05 * g, weights, average(jax.grad(loss)(weights, x)))

    return step


def flat(weights):
    return numpy.concatenate([numpy.ravel(leaf) for leaf in jax.tree.leaves(weights)])


class Steps(unittest.TestCase):
    def comm(self, config=""):
        comm = gossamer.Comm(config)
        self.addCleanup(comm.close)
        return comm

    def test_the_custom_call_is_what_is_tested(self):
        self.assertEqual(_xla.custom_call() is None, BY_CALLBACK)

    def test_a_rank_whose_batches_have_ended_is_named_in_its_own_call(self):
        comm, weights = self.comm(), weights_of(0)
        step = jax.jit(stepper(Average(comm, weights)))
        with self.assertRaisesRegex(Exception, "rank 0 is in the average of 'weights'.*; rank 1 is in comm.allreduce"):
            for _ in range(3 - RANK):
                weights = step(weights, samples(RANK))
            comm.allreduce(numpy.ones(1))

    def test_ranks_train_as_one_process_on_the_batches_of_both(self):
        comm, alone = self.comm("codec=identity"), weights_of(0)
        start = broadcast(comm, weights_of(RANK))
        step, x = stepper(Average(comm, start)), samples(RANK)
        for _ in range(3):
            alone = stepper(lambda gradients: gradients)(alone, jnp.concatenate([samples(0), samples(1)]))
        compiled = jax.jit(step)
        for ours in (
            step(step(step(start, x), x), x),
            compiled(compiled(compiled(start, x), x), x),
            jax.lax.fori_loop(0, 3, lambda _, weights: step(weights, x), start),
        ):
            numpy.testing.assert_allclose(flat(ours), flat(alone), atol=1e-6)
            self.assertEqual(len(set(comm.allgather(flat(ours)))), 1)

    def test_leaves_keep_their_shapes_and_get_their_codecs(self):
        """One sample on each rank makes gradients of rank 2, which powersgd then sends whole."""
        average = Average(self.comm("codec=identity"), weights_of(0), codecs={"layers/*": "powersgd:rank=2"})
        mine = jax.grad(loss)(weights_of(0), samples(RANK, 1))
        before = flat(mine)
        exact = jax.grad(loss)(weights_of(0), jnp.concatenate([samples(0, 1), samples(1, 1)]))
        numpy.testing.assert_allclose(flat(jax.jit(average)(mine)), flat(exact), atol=1e-4)
        numpy.testing.assert_array_equal(flat(mine), before)
        self.assertLess(5 * average.stats().bytes_sent, average.stats().dense_bytes)

    def test_halves_scalars_and_empty_leaves(self):
        tree = [jnp.full((5000,), RANK, "bfloat16"), jnp.float16(RANK), jnp.zeros((0, 3))]
        average = Average(self.comm(), jax.eval_shape(lambda: tree))
        self.assertEqual(set(flat([leaf.astype("float32") for leaf in jax.jit(average)(tree)])), {0.5})

    def test_a_mean_that_one_rank_does_not_use_is_made(self):
        average = Average(self.comm(), jnp.zeros(4))
        result = jax.jit(lambda x: (average(x), x)[RANK])(jnp.full(4, 2.0 * RANK))
        self.assertEqual(float(result[0]), 1 + RANK)

    def test_arrays_of_jax_serve_where_they_are_only_read(self):
        comm, mine = self.comm(), jnp.full((2, 3), RANK + 1.0)
        self.assertEqual(comm.tensor("w", like=mine).shape, (2, 3))
        self.assertEqual(comm.allreduce(mine, out=numpy.zeros((2, 3), "float32")).tolist(), [[3] * 3] * 2)

    def test_a_checkpoint_resumes_to_the_bit(self):
        first, second = (Average(self.comm("codec=topk:ratio=0.05"), weights_of(0)) for _ in range(2))
        weights = jax.jit(stepper(first))(weights_of(0), samples(RANK))
        with contextlib.redirect_stderr(io.StringIO()) as said:
            second.load_state_dict(first.state_dict())
        self.assertIn(f"resumes from the checkpoint of rank {RANK} (host ", said.getvalue())
        numpy.testing.assert_array_equal(*(flat(stepper(each)(weights, samples(RANK))) for each in (first, second)))

    def test_keys_are_broadcast_and_other_trees_refused(self):
        comm = self.comm()
        got = broadcast(comm, {"key": jax.random.key(RANK, impl="rbg"), "step": RANK + 4}, numpy.int64(1))
        self.assertTrue(got["key"] == jax.random.key(1, impl="rbg") and got["step"] == 5)
        with self.assertRaisesRegex(ValueError, r"rank 1 has 'w' of \(3, 2\) float32 where rank 0 has 'w' of \(2, 3\)"):
            broadcast(comm, {"w": jnp.zeros((2 + RANK, 3 - RANK))})

    def test_weights_that_come_apart_are_named_but_not_rounding(self):
        weights = weights_of(0)
        checked = jax.jit(Average(self.comm(), weights))
        rounded = jax.tree.map(lambda leaf: leaf * (1 + 1e-6 * RANK), weights)
        self.assertEqual(set(flat(checked(jax.tree.map(lambda leaf: 0 * leaf + RANK, weights), rounded))), {0.5})
        weights["layers"][1] = weights["layers"][1].at[200].add(jnp.array([0, RANK, -RANK]))
        with self.assertRaisesRegex(Exception, r"ranks \[1\] have other weights than rank 0, first in 'layers/1'"):
            flat(checked(weights, weights))

    def test_nan_on_one_rank_spreads_if_the_configuration_says_so(self):
        average = Average(self.comm("codec=int8 nonfinite=spread"), jnp.zeros(5000))
        self.assertTrue(jnp.isnan(jax.jit(average)(jnp.full(5000, [1, jnp.nan][RANK], "float32"))).all())

    def test_a_rank_with_two_devices_is_told(self):
        average = Average(self.comm(), jnp.zeros(4))
        mesh, rows = jax.sharding.Mesh(numpy.array(jax.devices()), "rows"), jax.sharding.PartitionSpec("rows")
        batch = jax.device_put(jnp.ones((2, 4)), jax.sharding.NamedSharding(mesh, rows))
        for step in jax.jit(lambda x: average(x.mean(0))), jax.pmap(average):
            with self.assertRaisesRegex(ValueError, "2 devices, but a rank has one device"):
                step(batch)

    def test_mistakes(self):
        comm = self.comm()
        with self.assertRaisesRegex(ValueError, r"ranks \[1\] have other weights"):
            Average(comm, weights_of(RANK))
        average = Average(comm, weights_of(0))
        with self.assertRaisesRegex(ValueError, "checkpoint has 'other/bias'"):
            average.load_state_dict({"other/bias": b""})
        with self.assertRaisesRegex(ValueError, "the gradients are a"):
            average(weights_of(0)["layers"])
        with self.assertRaisesRegex(ValueError, r"layers/0' has \(71, 301\).*\(301, 71\)"):
            average(jax.tree.map(jnp.transpose, weights_of(0)))
        with self.assertRaisesRegex(ValueError, "differentiated|JVP"):
            jax.grad(lambda weights: loss(average(weights), samples(0)))(weights_of(0))

    def test_a_rank_that_skips_a_call_is_named_and_a_closed_communicator_is_an_error(self):
        comm = self.comm()
        compiled = jax.jit(Average(comm, jnp.zeros(4)))
        compiled(jnp.ones(4)).block_until_ready()
        if RANK == 0:
            with self.assertRaisesRegex(Exception, "rank 1"):
                compiled(jnp.ones(4)).block_until_ready()
        comm.close()
        if not BY_CALLBACK:
            with self.assertRaisesRegex(Exception, "closed"):
                compiled(jnp.ones(4)).block_until_ready()

    def test_a_rank_on_one_core_ends_or_is_told_why_not(self):
        if RANK == 0:
            ended = subprocess.run([sys.executable, "-c", ON_ONE_CORE], capture_output=True, text=True, timeout=100)
            self.assertIn(
                "bound to one core" if BY_CALLBACK else "1.0\n", ended.stderr if BY_CALLBACK else ended.stdout
            )

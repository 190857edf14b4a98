"""gossamer.horovod.torch on two or more ranks. What the calls mean is from Horovod's documentation."""

import collections
import copy
import importlib.util
import itertools
import math
import os
import unittest
import warnings
from unittest import mock

import torch
from torch import nn

import gossamer.horovod.torch as hvd
from gossamer.horovod.torch.mpi_ops import Sum, allreduce_async_, synchronize
from tests.pickles import no_unpickling

hvd.init()
RANK, SIZE = hvd.rank(), hvd.size()
NUMBERS = [
    torch.uint8,
    torch.int8,
    torch.int32,
    torch.int64,
    torch.float16,
    torch.bfloat16,
    torch.float32,
    torch.float64,
]
SHAPES = [(), (0,), (1,), (17, 5), (3, 0, 2)]


def values(rank, shape=(17, 5), dtype=torch.float32):
    return torch.randint(1, 4, shape, generator=torch.Generator().manual_seed(rank)).to(dtype)


def same_on_all(tensors):
    return len({str(each) for each in hvd.allgather_object([tensor.tolist() for tensor in tensors])}) == 1


class Collectives(unittest.TestCase):
    def expect(self, got, wanted):
        torch.testing.assert_close(got, wanted, rtol=0, atol=0)

    def test_places(self):
        self.assertEqual((hvd.local_rank(), hvd.local_size(), hvd.cross_rank(), hvd.cross_size()), (RANK, SIZE, 0, 1))

    def test_allreduce_of_every_type_and_op(self):
        ops = {hvd.Sum: torch.sum, hvd.Min: torch.amin, hvd.Max: torch.amax, hvd.Product: torch.prod}
        for dtype, shape, op in itertools.product(NUMBERS, SHAPES, ops):
            stacked, mine = torch.stack([values(rank, shape) for rank in range(SIZE)]), values(RANK, shape, dtype)
            self.expect(hvd.allreduce(mine, op=op), ops[op](stacked, 0).to(dtype))
            self.expect(mine, values(RANK, shape, dtype))
        for dtype in NUMBERS:
            self.expect(
                hvd.allreduce(torch.tensor([32 + 2 * RANK], dtype=dtype)), torch.tensor([31 + SIZE], dtype=dtype)
            )

    def test_integers_minima_and_maxima_are_exact_under_a_codec_and_not_gathered(self):
        large = 2**55 + torch.arange(5000)
        with mock.patch("gossamer.horovod._torch_collectives.from_bytes", side_effect=AssertionError):
            self.expect(hvd.allreduce(large, op=hvd.Sum, compression="int8"), large * SIZE)
            self.expect(hvd.allreduce(-large - RANK, compression="int8"), -large - (SIZE - 1) // 2)
            self.expect(hvd.allreduce(torch.tensor(2**31 - 1).int()), torch.tensor(2**31 - 1).int())
            floats = torch.arange(5000.0).sqrt()
            self.expect(hvd.allreduce(floats + RANK, op=hvd.Min, compression="int8"), floats)
        self.expect(hvd.allreduce(torch.tensor([2j * RANK])), torch.tensor([1j * (SIZE - 1)]))

    def test_in_place_scaled_compressed_and_grouped(self):
        total, mine = sum(values(rank) for rank in range(SIZE)), values(RANK).t()
        self.assertIs(hvd.allreduce_(mine, average=False, prescale_factor=0.5, postscale_factor=8), mine)
        self.expect(mine, 4 * total.t())
        self.expect(hvd.allreduce(values(RANK), op=hvd.Sum, compression=hvd.Compression.fp16), total)
        for grouped in hvd.grouped_allreduce, hvd.grouped_allreduce_:
            self.expect(grouped([values(RANK), values(RANK).long()], op=hvd.Sum, name="both"), [total, total.long()])

    def test_reducescatter_gives_the_first_ranks_the_extra_rows(self):
        for dtype, shape in itertools.product(NUMBERS, SHAPES[1:]):
            wanted = sum(values(rank, shape, dtype) for rank in range(SIZE)).tensor_split(SIZE)[RANK]
            self.expect(hvd.reducescatter(values(RANK, shape, dtype), op=hvd.Sum), wanted)
        mine = (values(0) * SIZE).requires_grad_()
        wanted = mine.detach().tensor_split(SIZE)[RANK]
        self.expect(hvd.synchronize(hvd.grouped_reducescatter_async([mine, mine], "two")), [wanted, wanted])
        self.expect(hvd.reducescatter(mine, compression=hvd.Compression.fp16, postscale_factor=2), 2 * wanted)
        hvd.reducescatter(mine, op=hvd.Sum).sum().backward()
        self.expect(mine.grad, torch.full_like(mine, SIZE))

    def test_allgather_of_unequal_rows_and_broadcast(self):
        for dtype in [*NUMBERS, torch.bool, torch.int16]:
            parts = [values(rank, (rank, 3), dtype) for rank in range(SIZE)]
            self.expect(hvd.allgather(parts[RANK]), torch.cat(parts))
            self.expect(hvd.synchronize(hvd.grouped_allgather_async([parts[RANK]] * 2)), [torch.cat(parts)] * 2)
            for shape, root in itertools.product(SHAPES, range(SIZE)):
                mine = values(RANK, shape, dtype)
                self.expect(hvd.broadcast(mine, root), values(root, shape, dtype))
                self.expect(mine, values(RANK, shape, dtype))
                self.expect(hvd.broadcast_(mine, root), values(root, shape, dtype))

    def test_objects(self):
        self.assertEqual(hvd.broadcast_object({"epoch": RANK}, SIZE - 1), {"epoch": SIZE - 1})
        self.assertEqual(hvd.allgather_object("x" * RANK), ["x" * rank for rank in range(SIZE)])

    def test_an_object_with_a_lambda_travels_by_cloudpickle_or_asks_for_it(self):
        mine = collections.defaultdict(lambda: 7)
        if importlib.util.find_spec("cloudpickle"):
            self.assertEqual([each["new"] for each in hvd.allgather_object(mine)], [7] * SIZE)
        else:
            with self.assertRaisesRegex(ValueError, "lambda.*pip install cloudpickle"):
                hvd.allgather_object(mine)

    def test_compressors_by_hand(self):
        for compressor, dtype in (hvd.Compression.fp16, torch.float16), (hvd.Compression.none, torch.float64):
            sent, context = compressor.compress(values(0).double())
            self.expect(sent, values(0, dtype=dtype))
            self.expect(compressor.decompress(sent, context), values(0).double())
            self.expect(compressor.compress(values(0).int())[0], values(0).int())

    def test_a_call_in_place_has_written_once_when_poll_says_so(self):
        mine = torch.ones(2)
        handle = allreduce_async_(mine, op=Sum)
        while not hvd.poll(handle):
            os.sched_yield()
        self.assertEqual(mine.tolist(), [SIZE] * 2)
        mine += 1
        self.assertEqual(synchronize(handle).tolist(), [SIZE + 1] * 2)

    def test_sparse_allreduce(self):
        parts = [values(rank) * (torch.arange(17)[:, None] % 5 < rank) for rank in range(SIZE)]
        for dims in 1, 2:
            result = hvd.sparse_allreduce_async(parts[RANK].to_sparse(dims), "rows", hvd.Average)()
            torch.testing.assert_close(result, (sum(parts) / SIZE).to_sparse(dims))

    def test_gradients_of_collectives(self):
        def gradient(call, weight):
            mine = torch.ones(RANK + 1 if call is hvd.allgather else 2, requires_grad=True)
            (call(mine) * weight).sum().backward()
            return set(mine.grad.tolist())

        self.assertEqual(gradient(lambda x: hvd.allreduce(x, op=hvd.Sum), 1), {SIZE})
        self.assertEqual(gradient(hvd.allreduce, 2 * RANK), {SIZE - 1})
        rows = torch.arange(SIZE).repeat_interleave(torch.arange(SIZE) + 1)
        self.assertEqual(gradient(hvd.allgather, rows), {RANK})
        self.assertEqual(gradient(lambda x: hvd.broadcast(x, 1), 3), {3 if RANK == 1 else 0})

    def test_names_match_calls_in_any_order(self):
        def start():
            return hvd.allreduce_async(torch.ones(3), name="late", op=hvd.Sum)

        if RANK == 0:
            handle = start()
            self.assertFalse(hvd.poll(handle))
            with self.assertRaisesRegex(ValueError, "'late' is under way"):
                start()
        hvd.barrier()
        self.expect(hvd.synchronize(handle if RANK == 0 else start()), torch.full((3,), float(SIZE)))
        order = list(range(20))[:: -1 if RANK == 1 else 1]
        handles = {i: hvd.broadcast_async(torch.tensor(i + RANK), 0, name=str(i)) for i in order}
        self.assertEqual([int(hvd.synchronize(handles[i])) for i in range(20)], list(range(20)))

    def test_ranks_that_disagree_all_hear_of_it_and_go_on(self):
        odd = RANK == 1
        for words, call in {
            r"\[3\].* on rank 1, .*\[2\]": lambda: hvd.allreduce(torch.ones(2 + odd)),
            "int32.* on rank 1": lambda: hvd.allreduce(torch.ones(2).int() if odd else torch.ones(2)),
            r"rows of \[3\]": lambda: hvd.allgather(torch.ones(2, 2 + odd)),
            "from rank 1 on rank 1": lambda: hvd.broadcast(torch.ones(2), int(odd)),
            "rank 0 for allreduce 'a'; rank 1 for allreduce 'b'": lambda: hvd.allreduce(torch.ones(1), name="ab"[odd]),
        }.items():
            with self.assertRaisesRegex(hvd.HorovodInternalError, words):
                call()
        with self.assertRaisesRegex(ValueError, "root_rank is 9"):
            hvd.broadcast(torch.ones(2), 9)
        with self.assertRaisesRegex(AttributeError, "no 'alltoall'"):
            hvd.alltoall(torch.ones(2))
        with self.assertRaisesRegex(AttributeError, "no 'start_timeline': stats"):
            hvd.mpi_ops.start_timeline("file")

    def test_process_sets(self):
        sets = [hvd.add_process_set(range(first, SIZE, 2)) for first in (0, 1)]
        mine, other = sets[RANK % 2], sets[1 - RANK % 2]
        self.assertEqual((mine.rank(), mine.included(), other.included()), (RANK // 2, True, False))
        self.assertEqual(hvd.allgather(torch.tensor(RANK), process_set=mine).tolist(), mine.ranks)
        self.assertEqual(int(hvd.broadcast(torch.tensor(RANK), mine.ranks[-1], process_set=mine)), mine.ranks[-1])
        with self.assertRaisesRegex(ValueError, "not in the process set"):
            hvd.allreduce(torch.ones(1), process_set=other)
        self.assertEqual([hvd.remove_process_set(each) for each in [*sets, mine]], [True, True, False])


def network(seed=0, sparse=False):
    torch.manual_seed(seed)
    return nn.Sequential(nn.Embedding(100, 50, sparse=sparse), nn.Linear(50, 101), nn.Tanh(), nn.Linear(101, 1))


def loss_of(model, step, ranks=(RANK,)):
    x = torch.cat([torch.randint(100, (8,), generator=torch.Generator().manual_seed(10 * step + r)) for r in ranks])
    return (model(x)[:, 0] - x.sin()).square().mean()


class Optimizer(unittest.TestCase):
    def make(self, model, **options):
        sgd = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.5)
        return hvd.DistributedOptimizer(sgd, model.named_parameters(), **options)

    def expect_as_one_process(self, step, model=None, rtol=None, atol=None, **options):
        """step(model, optimizer, loss): `loss()` gives that of the next batch."""
        model = model or network()
        alone = copy.deepcopy(model)
        plain = torch.optim.SGD(alone.parameters(), lr=0.1, momentum=0.5)
        for each, optimizer, ranks in (model, self.make(model, **options), [RANK]), (alone, plain, range(SIZE)):
            batches = itertools.count()
            for _ in range(3):
                optimizer.zero_grad()
                step(each, optimizer, lambda: loss_of(each, next(batches), ranks))
        torch.testing.assert_close(list(model.parameters()), list(alone.parameters()), rtol=rtol, atol=atol)
        self.assertTrue(same_on_all(model.parameters()))

    def test_plain_sparse_accumulated_and_with_a_closure(self):
        def plain(model, optimizer, loss):
            loss().backward()
            optimizer.step()

        self.expect_as_one_process(plain)
        self.expect_as_one_process(plain, network(sparse=True))
        self.expect_as_one_process(
            lambda model, optimizer, loss: (loss().backward(), plain(model, optimizer, loss)),
            backward_passes_per_step=2,
        )
        self.expect_as_one_process(lambda model, optimizer, loss: optimizer.step(lambda: loss().backward()))

    def test_clipping(self):
        def step(model, optimizer, loss):
            loss().backward()
            getattr(optimizer, "synchronize", lambda: None)()
            nn.utils.clip_grad_norm_(model.parameters(), 0.01)
            with getattr(optimizer, "skip_synchronize", warnings.catch_warnings)():
                optimizer.step()

        self.expect_as_one_process(step)

    def test_parameters_that_thaw_later(self):
        def step(model, optimizer, loss):
            loss().backward()
            optimizer.step()
            model.requires_grad_(True)

        model = network()
        model[1].requires_grad_(False)
        self.expect_as_one_process(step, model)

    def test_a_model_that_is_cast_later(self):
        def step(model, optimizer, loss):
            loss().backward()
            optimizer.step()
            model.double()
            for state in optimizer.state.values():
                state["momentum_buffer"] = state["momentum_buffer"].double()

        self.expect_as_one_process(step, rtol=1e-5, atol=1e-6)

    def test_what_a_codec_has_kept_back_survives_a_cast(self):
        weight = nn.Parameter(torch.zeros(5000))
        optimizer = hvd.DistributedOptimizer(torch.optim.SGD([weight], lr=1), compression="topk:ratio=0.5")
        for factor in 1, 0, 0, 0, 0:
            optimizer.zero_grad()
            (weight * values(0, (5000,)) * factor).sum().backward()
            optimizer.step()
            self.assertTrue(not factor or weight.count_nonzero() < 3000)
            weight.data = weight.data.double()
        torch.testing.assert_close(weight.float(), -values(0, (5000,)))

    def test_a_compiled_step(self):
        def step(model, optimizer, loss):
            loss().backward()
            torch.compile(lambda: optimizer.step(), backend="eager")()

        self.expect_as_one_process(step)

    def test_parameters_in_another_order_are_matched_by_name(self):
        model = nn.ParameterList([torch.zeros(3), torch.zeros(3)])
        sgd = torch.optim.SGD(list(model)[:: -1 if RANK == 1 else 1], lr=1)
        optimizer = hvd.DistributedOptimizer(sgd, model.named_parameters())
        (model[0].sum() + 2 * model[1].sum()).backward()
        optimizer.step()
        torch.testing.assert_close(torch.stack(list(model)), torch.tensor([[-1.0] * 3, [-2.0] * 3]))

    def test_sparse_adam_moves_only_rows_that_a_rank_has_used(self):
        torch.manual_seed(0)
        table = nn.Embedding(1000, 16, sparse=True)
        alone = copy.deepcopy(table)
        ours, plain = (torch.optim.SparseAdam(list(each.parameters()), 0.1) for each in (table, alone))
        hvd.DistributedOptimizer(ours, compression="int8", op=hvd.Sum)
        for rows in range(SIZE), range(100, 100 + SIZE), [5], []:  # one for each rank, as far as they go
            for each, optimizer, used in (table, ours, rows[RANK : RANK + 1]), (alone, plain, rows):
                optimizer.zero_grad()
                if used:
                    each(torch.tensor(used)).square().sum().backward()
                optimizer.step()
        torch.testing.assert_close(table.weight, alone.weight)

    def test_sparse_as_dense_suits_an_optimiser_of_dense_gradients(self):
        model = network(sparse=True)
        optimizer = hvd.DistributedOptimizer(torch.optim.Adam(model.parameters()), sparse_as_dense=True)
        loss_of(model, 0).backward()
        optimizer.step()
        self.assertTrue(same_on_all(model.parameters()))

    def test_a_single_rank_has_the_plain_optimiser(self):
        sets = [hvd.add_process_set([rank]) for rank in range(SIZE)]
        model = network()
        optimizer = self.make(model, process_set=sets[RANK])
        for _ in range(2):
            model[1].weight.sum().backward()
        nn.utils.clip_grad_norm_(model.parameters(), 0.01)
        optimizer.step()
        self.assertIsNone(model[0].weight.grad)
        for each in sets:
            hvd.remove_process_set(each)

    def test_the_state_is_broadcast_into_the_objects_that_wrappers_keep(self):
        class Wrapper:
            def __init__(self, inner):
                self.inner, self.param_groups = inner, inner.param_groups
                self.state_dict, self.load_state_dict = inner.state_dict, inner.load_state_dict

        for wrap in lambda optimizer: optimizer, Wrapper:
            model, rate = network(), torch.tensor(1.0 + RANK)
            optimizer = torch.optim.Adam(model.parameters(), lr=rate, eps=RANK + 0.5)
            if RANK < 2:
                loss_of(model, 0).backward()
                optimizer.step()
            groups, group, state = optimizer.param_groups, optimizer.param_groups[0], optimizer.state
            hvd.broadcast_optimizer_state(wrap(optimizer), root_rank=0)
            self.assertTrue(optimizer.param_groups is groups and groups[0] is group and optimizer.state is state)
            self.assertTrue(group["lr"] is rate)
            self.assertEqual((float(rate), group["eps"]), (1, 0.5))
            self.assertTrue(same_on_all(state[each]["exp_avg"] for each in model.parameters()))

    def test_the_state_is_broadcast_without_pickles(self):
        def state_of(rank):
            return {
                "momentum_buffer": values(rank, (2, 3, 4, 5)).to(memory_format=torch.channels_last),
                "sparse": values(rank, (4, 3)).to_sparse(),
                "past": collections.deque([values(rank, shape) for shape in SHAPES], 7),
                "facts": [(rank, math.inf, None), torch.Size([rank, 2]), torch.bfloat16],
            }

        weights = nn.Parameter(torch.zeros(2, 3, 4, 5))
        optimizer = torch.optim.SGD([{"params": [weights], "schedule": max if RANK == 1 else min}], lr=1 + RANK)
        optimizer.load_state_dict = mock.Mock()  # PyTorch's own method would cast the parts.
        if RANK == 1:
            optimizer.state[weights] = state_of(RANK)
        with no_unpickling(), warnings.catch_warnings():
            warnings.filterwarnings("error", "gossamer")
            hvd.broadcast_optimizer_state(optimizer, root_rank=1)
        if RANK != 1:
            (saved,), wanted = optimizer.load_state_dict.call_args.args, state_of(1)
            got, group = saved["state"][0], saved["param_groups"][0]
            self.assertEqual((group["lr"], group["schedule"]), (2, min))
            self.assertEqual(repr(got.pop("facts")), repr(wanted.pop("facts")))
            self.assertEqual(got["momentum_buffer"].stride(), wanted["momentum_buffer"].stride())
            self.assertEqual(got["past"].maxlen, 7)
            torch.testing.assert_close(got, wanted, rtol=0, atol=0)

    def test_changes_that_pytorch_does_not_count_are_errors_on_all_ranks(self):
        def by_scaler(model, optimizer):
            scaler = torch.amp.GradScaler("cpu", init_scale=16)
            scaler.scale(loss_of(model, 0)).backward()
            scaler.step(optimizer)

        def by_data_on_one_rank(model, optimizer):
            loss_of(model, 0).backward()
            if RANK == 1:
                model[1].weight.grad.data.clamp_(-1e-3, 1e-3)
            optimizer.step()

        for step, words in (by_scaler, "was changed"), (by_data_on_one_rank, "'1.weight' was changed.* on rank 1"):
            model = network()
            with self.assertRaisesRegex(ValueError, words):
                step(model, self.make(model))

    def test_a_gan_may_synchronize_its_discriminator(self):
        torch.manual_seed(0)
        generator, discriminator = nn.Linear(4, 4), nn.Linear(4, 1)
        first, second = self.make(generator), self.make(discriminator)
        for optimizer in first, second:
            optimizer.zero_grad()
            discriminator(generator(values(RANK, (4,)))).sum().backward()
            optimizer.step()
            second.synchronize()
        self.assertTrue(same_on_all(discriminator.parameters()))

    def test_a_step_after_synchronize_does_not_sum_again(self):
        def step(op, factor):
            weight = nn.Parameter(torch.zeros(5000))
            optimizer = hvd.DistributedOptimizer(torch.optim.SGD([weight], lr=1), op=op)
            self.addCleanup(optimizer.gossamer.close)
            weight.sum().backward()
            optimizer.synchronize()
            weight.grad *= factor
            optimizer.step()
            return set(weight.tolist())

        self.assertEqual(step(hvd.Sum, 2), {-2 * SIZE})
        self.assertEqual(step(hvd.Average, 2 * RANK), {1 - SIZE})
        with self.assertRaisesRegex(ValueError, "op=hvd.Sum.*skip_synchronize"):
            step(hvd.Sum, RANK)

    def test_a_rank_with_fewer_batches_is_named_at_once(self):
        model = network()
        optimizer = self.make(model)
        for words, instead in (
            ("allreduce 'loss'", lambda: hvd.allreduce(torch.ones(1), name="loss")),
            ("join", hvd.join),
        ):
            with self.assertRaisesRegex(hvd.HorovodInternalError, f"rank 0 for .*step.*rank 1 for {words}"):
                instead() if RANK == 1 else optimizer.step()
        self.assertEqual(hvd.join(), SIZE - 1)

    def test_ranks_that_wait_in_different_process_sets_are_named(self):
        pair, everybody = hvd.add_process_set([0, 1]), hvd.add_process_set(range(SIZE))
        words = r"rank 0 is in barrier number 1 of the process set \[0, 1\]; rank 1 is in allreduce 'loss' of the"
        with self.assertRaisesRegex(hvd.HorovodInternalError, words):
            hvd.allreduce(torch.ones(1), name="loss", process_set=everybody) if RANK else hvd.barrier(pair)
        for each in pair, everybody:
            hvd.remove_process_set(each)
        hvd.barrier()

    def test_a_layer_that_one_rank_has_frozen_is_named(self):
        model = network()
        optimizer = self.make(model)
        model[1].requires_grad_(RANK != 1)
        loss_of(model, 0).backward()
        with self.assertRaisesRegex(ValueError, "rank 1 has '3.weight'.* rank 0 has '1.weight'"):
            optimizer.step()
        model[1].requires_grad_(True)
        optimizer.step()

    def test_weights_that_come_apart_later_are_named_even_if_frozen(self):
        model = nn.ParameterList([torch.ones(3), torch.ones(50)])
        model[1].requires_grad_(False)
        optimizer = self.make(model)
        optimizer.step()
        model[1].data[-2:] += torch.tensor([0.5, -0.5]) * (RANK == 1)
        with self.assertRaisesRegex(ValueError, r"ranks \[1\] have other weights than rank 0, first in '1'"):
            for _ in range(100):
                optimizer.step()

    def test_dropped_optimisers_give_their_files_back(self):
        files = []
        for _ in range(12):
            self.make(nn.Linear(1, 1))
            files.append(len(os.listdir("/proc/self/fd")))
        self.assertLessEqual(max(files[6:]), max(files[:6]) + 2, files)  # garbage is collected now and then

    def test_a_layer_that_one_rank_does_not_use(self):
        model = network()
        optimizer = self.make(model, op=hvd.Sum)
        (model[1].weight.sum() if RANK == 0 else model[0].weight.sum()).backward()
        optimizer.synchronize()
        self.assertEqual([float(each.grad.mean()) for each in model.parameters()], [SIZE - 1, 1, 0, 0, 0])

    def test_the_usual_script_with_a_codec_and_a_checkpoint_on_one_rank(self):
        model = network(RANK)
        optimizer = torch.optim.Adam(model.parameters(), lr=0.01 if RANK == 0 else 7)
        if RANK == 0:
            loss_of(model, 0).backward()
            optimizer.step()
        optimizer = hvd.DistributedOptimizer(optimizer, model.named_parameters(), compression="int8")
        scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 50)
        hvd.broadcast_parameters(model.state_dict(), root_rank=0)
        hvd.broadcast_optimizer_state(optimizer, root_rank=0)
        first = loss_of(model, 0, range(20)).item()
        for step in range(60):
            optimizer.zero_grad()
            loss_of(model, step).backward()
            optimizer.step()
            scheduler.step()
        self.assertLess(loss_of(model, 0, range(20)).item(), first / 4)
        self.assertTrue(same_on_all(model.parameters()))
        self.assertLess(3 * optimizer.gossamer.stats().bytes_sent, optimizer.gossamer.stats().dense_bytes * (SIZE - 1))

    def test_an_overflow_on_one_rank_is_skipped_by_all(self):
        model, scaler = network(), torch.amp.GradScaler("cpu", init_scale=4)
        optimizer = self.make(model, compression="int8")
        scaler.scale(loss_of(model, 0) * (math.inf if RANK == 1 else 1)).backward()
        optimizer.synchronize()
        with optimizer.skip_synchronize():
            scaler.step(optimizer)
        scaler.update()
        self.assertEqual(scaler.get_scale(), 2)

    def test_a_subclass_that_calls_the_step_of_its_base_sums_once(self):
        class Own(torch.optim.SGD):
            def step(self):
                super().step()

        weight = nn.Parameter(torch.zeros(3))
        torch.optim.SGD([weight], lr=1)
        optimizer = hvd.DistributedOptimizer(Own([weight], lr=1), op=hvd.Sum)
        weight.sum().backward()
        with self.assertRaisesRegex(ValueError, "has not been called"), optimizer.skip_synchronize():
            optimizer.step()
        optimizer.step()
        self.assertEqual(weight.tolist(), [-SIZE] * 3)

    def test_two_optimisers_of_one_model(self):
        model = network()
        for optimizer in [self.make(model), self.make(model)] * 2:
            optimizer.zero_grad()
            loss_of(model, 0).backward()
            optimizer.step()
        self.assertTrue(same_on_all(model.parameters()))

    def test_mistakes(self):
        model = network(RANK)
        optimizer = self.make(model)
        with self.assertRaisesRegex(ValueError, "twice"):
            hvd.DistributedOptimizer(optimizer)
        with self.assertRaisesRegex(ValueError, "lacks 3"):
            hvd.DistributedOptimizer(torch.optim.SGD(model.parameters(), lr=1), model[1].named_parameters())
        loss_of(model, 0).backward()
        with self.assertRaisesRegex(ValueError, "other weights.*broadcast_parameters"):
            optimizer.step()
        loss_of(model, 0).backward()
        nn.utils.clip_grad_norm_(model.parameters(), 0.01)
        with self.assertRaisesRegex(ValueError, "changed while it was averaged"):
            optimizer.step()
        optimizer.synchronize()
        optimizer.step()
        loss_of(model, 0).backward()
        with self.assertRaisesRegex(AssertionError, "backward_passes_per_step=1"):
            loss_of(model, 0).backward()

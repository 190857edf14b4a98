"""States in the hands of other packages: safetensors, and torch.distributed.checkpoint. state_files.sh runs this."""

import json
import tempfile

import safetensors
import safetensors.torch
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp

import gossamer
from gossamer.torch import Outer
from tests.forks import Job
from tests.test_training import Case, noise, square


class Safetensors(Case):
    def test_opens_a_state_which_says_what_it_is(self):
        def work(rank):
            with gossamer.Comm("node=off min_compress=0") as comm, tempfile.NamedTemporaryFile() as file:
                tensor = comm.tensor("layer", shape=(64, 64), codec="topk:ratio=0.25")
                for call in range(3):
                    tensor.allreduce(noise(2 * call + rank))
                file.write(tensor.save())
                file.flush()
                with safetensors.safe_open(file.name, "pt") as opened:
                    about, residual = opened.metadata(), opened.get_tensor("residual")
                first, count = json.loads(about["residual.elements"])
                wanted = tensor.residual(torch.empty(64, 64)).flatten()
                self.assertTrue(residual.any() and torch.equal(residual, wanted[first : first + count]))
                return about

        for rank, about in enumerate(self.results(Job(2, work))):
            found = [about[key] for key in ("format", "name", "dtype", "rank", "ranks", "calls")]
            self.assertEqual(found, ["GOSSTSR5", "layer", "float32", str(rank), "2", "3"])
            self.assertEqual(json.loads(about["shape"]), [64, 64])
            self.assertRegex(about["codec"], "^topk:.*ratio=0.25")

    def test_finds_the_outer_step_and_stores_a_whole_state_dict(self):
        def work(rank):
            model = square()
            with Outer(model, "every=1 outer=nesterov:rate=1,momentum=0.5") as outer:
                model.weight.data += 2 * rank
                outer.step()
                state = safetensors.torch.load(safetensors.torch.save(outer.state_dict()))
                outer.load_state_dict(state)
            with tempfile.NamedTemporaryFile() as file:
                state["parameters of float32"].numpy().tofile(file.name)
                with safetensors.safe_open(file.name, "pt") as opened:
                    self.assertRegex(opened.metadata()["outer"], "^nesterov:.*momentum=0.5")
                    return opened.get_tensor("model")

        self.expect_close(self.common(Job(2, work)), torch.tensor(1.5))


class DistributedCheckpoints(Case):
    def test_load_into_states_of_other_sizes(self):
        def save_later(state, checkpoint_id):
            dcp.async_save(state, storage_writer=dcp.FileSystemWriter(checkpoint_id)).result()

        def work(rank, folder, save):
            dist.init_process_group("gloo")
            model = square()
            with Outer(model, "every=1 outer=nesterov codec=int8 min_compress=0 node=off") as outer:
                pool = outer.comm.pool(torch.zeros(3), capacity=100)
                parts = {"model": model, "outer": outer, "pool": pool}
                if save:
                    for _ in range(10):
                        model.weight.data += 1
                        outer.step()
                    pool.add(torch.ones(20, 3))
                    pool.deal()
                    save({name: part.state_dict() for name, part in parts.items()}, checkpoint_id=folder)
                else:
                    dcp.load(parts, checkpoint_id=folder)
                outer.step()
                return torch.tensor([outer.steps, len(pool), *model.weight[0].tolist()])

        for save in dcp.save, save_later:
            with tempfile.TemporaryDirectory() as folder:
                wanted = self.results(Job(2, work, folder, save))
                self.expect_close(torch.stack(self.results(Job(2, work, folder, None))), torch.stack(wanted), 1e-4)

"""Whoever is between the members reads, alters, replays and relays in vain. Fleet checks the laws after each test."""

import contextlib
import hmac
import random
import socket
import struct
import subprocess
import threading
import unittest

from fleet import HANG_SECONDS, Fleet
from proxy import Proxy
from reserved_port import ReservedPort

SECRET = "a text of more than sixteen letters"
TCP = "transport=tcp node=off"
MAGIC = b"GSM1"
CHALLENGE, START_TLS, CARD = 101, 104, 105
HANDSHAKE, ALERT, CHANGE_CIPHER, DATA = 22, 21, 20, 23
# The worker's gradients lie between -1 and 0, so that most floats end in one of two bytes.
FLOAT_ENDS = (0xBE, 0xBF)


def split(stream):
    """The kinds of the frames in the clear with which a stream begins, and the kinds and lengths of the TLS records."""
    kinds, records, at = [], [], 0
    while stream[at : at + 4] == MAGIC and len(stream) >= at + 12:
        kind, length = struct.unpack_from("<II", stream, at + 4)
        kinds.append(kind)
        at += 12 + length
    while len(stream) >= at + 5:
        kind, _, length = struct.unpack_from(">BHH", stream, at)
        records.append((kind, length))
        at += 5 + length
    return kinds, records


def share_of_float_ends(proxy):
    streams = [each.up for each in proxy.connections]
    return sum(stream.count(end) for stream in streams for end in FLOAT_ENDS) / sum(map(len, streams))


@contextlib.contextmanager
def watched(config="", secret=SECRET, size=3):
    environment = {"GOSSAMER_SECRET": secret} if secret else {}
    with Proxy() as proxy, Fleet(f"{TCP} {config}", proxy=proxy.port, weights=16384) as fleet:
        fleet.founders = size
        members = [fleet.start(rank, environment=environment) for rank in range(size)]
        fleet.works(members)
        yield proxy, fleet, members


class Reading(unittest.TestCase):
    def test_without_a_secret_and_under_encrypt_off_the_gradients_show(self):
        for config, secret in ("secret_file=none", None), ("encrypt=off", SECRET), ("encrypt=off", None):
            with self.subTest(config), watched(config, secret) as (proxy, _, _):
                self.assertGreater(share_of_float_ends(proxy), 0.1)

    def test_by_default_every_connection_is_tls_after_its_greeting(self):
        with watched(secret=None) as (proxy, fleet, members):
            fleet.works([*members, fleet.start()])
            self.assertLess(share_of_float_ends(proxy), 0.01)  # Random bytes have 2 in 256.
            self.assertIn(fleet.port, {each.port for each in proxy.connections})
            for each in list(proxy.connections):
                for stream in bytes(each.up), bytes(each.down):
                    kinds, records = split(stream)
                    self.assertIn(kinds, ([], [CHALLENGE], [START_TLS], [CARD]))
                    self.assertLessEqual({kind for kind, _ in records[:1]}, {HANDSHAKE})
                    self.assertLessEqual({kind for kind, _ in records[1:]}, {CHANGE_CIPHER, DATA})

    def test_openssl_itself_shakes_hands_with_the_key_that_the_manual_names(self):
        with Fleet() as fleet:
            fleet.founders = 2
            root = fleet.start(0, environment={"GOSSAMER_SECRET": SECRET})

            def listens():
                with socket.socket() as probe:
                    return probe.connect_ex(("127.0.0.1", fleet.port)) == 0

            fleet.until(listens, "rank 0 does not listen")
            for secret, version, is_taken in (SECRET, "3", True), (SECRET + "!", "3", False), (SECRET, "2", False):
                key = hmac.new(secret.encode(), b"gossamer tls 1", "sha256").hexdigest()
                command = ["openssl", "s_client", "-connect", f"127.0.0.1:{fleet.port}", f"-tls1_{version}"]
                command += ["-psk", key, "-psk_identity", "gossamer"]
                said = subprocess.run(command, input="", capture_output=True, text=True, timeout=HANG_SECONDS)
                self.assertEqual(said.returncode == 0, is_taken, said.stderr)
                self.assertEqual("Reused, TLSv1.3" in said.stdout and "Temp Key" in said.stdout, is_taken, said.stdout)
            fleet.works([root, fleet.start(1, environment={"GOSSAMER_SECRET": SECRET})])


class Meddling(unittest.TestCase):
    def meddle(self, deed):
        """Applies `deed` to some bytes of gradients, and to some other bytes, one after the other."""
        chance = random.Random(1)
        with watched() as (proxy, fleet, members):
            for is_of_gradients in [True, False] * 3:
                turn = threading.Lock()

                def change(_, is_up, data, turn=turn, is_of_gradients=is_of_gradients):
                    is_due = is_up and data[0] == DATA and (len(data) > 4096) == is_of_gradients
                    return deed(data, chance) if is_due and turn.acquire(blocking=False) else data

                proxy.change = change
                fleet.until(turn.locked, "no such bytes pass")
                fleet.works(members, steps=10)

    def test_altered_bytes_change_no_sum(self):
        def alter(data, chance):
            at = chance.randrange(5, min(len(data), 5 + struct.unpack_from(">H", data, 3)[0]))
            return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]

        self.meddle(alter)

    def test_bytes_that_come_twice_change_no_sum(self):
        self.meddle(lambda data, _: data + data)

    def test_a_recorded_connection_opens_nothing(self):
        with watched("log=info") as (proxy, fleet, members):
            replayed = 0
            for each in [each for each in proxy.connections if split(each.up)[1]]:
                with socket.socket() as again:
                    if again.connect_ex(("127.0.0.1", each.port)) != 0:
                        continue
                    again.settimeout(HANG_SECONDS)
                    with contextlib.suppress(ConnectionError):
                        again.sendall(each.up[:4096])
                        while again.recv(4096):  # The member ends the connection.
                            pass
                    replayed += 1
            self.assertGreaterEqual(replayed, 9)  # six halves of lines, and three connections for data
            fleet.works(members)
            self.assertNotIn("entered in", members[0].said)

    def test_a_newcomer_that_is_relayed_to_another_job_with_the_same_secret_stays_out(self):
        ports = ReservedPort(16)  # Each job looks at eight ports.
        member_port, other = ports.number, ports.number + 8
        with watched(f"meet=127.0.0.1:{member_port} log=info", size=1) as (proxy, fleet, members):
            proxy.route = lambda port: member_port if port == other else port
            config = f"job=another meet=127.0.0.1:{other} timeout=2"
            stranger = fleet.start(config=config, environment={"GOSSAMER_SECRET": SECRET})
            self.assertEqual((stranger.wait(), stranger.begun), (3, []))
            self.assertTrue([each for each in proxy.connections if each.port == other and each.down])
            fleet.works(members)

    def test_ranks_whose_connections_are_relayed_to_other_ranks_make_no_sum_by_them(self):
        with watched() as (proxy, fleet, members):
            member_ports = sorted({each.port for each in proxy.connections if each.down.startswith(MAGIC)})
            chance, relayed = random.Random(1), []

            def route(port):
                """Half of the calls to a member, for lines and for data, reach another member."""
                if port not in member_ports or chance.random() < 0.5:
                    return port
                relayed.append(port)
                return member_ports[member_ports.index(port) - 1]

            proxy.route = route
            members.append(fleet.start(environment={"GOSSAMER_SECRET": SECRET}))
            fleet.works(members, steps=10)
            self.assertTrue(relayed)


class Settings(unittest.TestCase):
    def test_encrypt_on_names_what_it_lacks(self):
        for config, secret, words in [
            ("secret_file=none", {}, "encrypt=on needs a secret"),
            ("transport=ucx", {"GOSSAMER_SECRET": SECRET}, "RDMA, UCX and MPI stay unencrypted"),
        ]:
            with self.subTest(words), Fleet(f"encrypt=on {config}") as fleet:
                fleet.founders = 1
                alone = fleet.start(0, environment=secret)
                self.assertEqual(alone.wait(), 3)
                self.assertIn(words, alone.said)


if __name__ == "__main__":
    unittest.main()

"""A pytest plugin that runs Kazoo's tests on the members of `zkctl serve -- pytest ...`.

Kazoo's harness takes its servers from the module `kazoo.testing.common`, which starts JVMs. This
plugin supplies a module of that name, so the harness and the tests run as they are.
"""

import os
import socket
import sys
import types


def control(command):
    host, port = os.environ["ZKCTL_CONTROL"].rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=60) as connection:
        connection.sendall(f"{command}\n".encode())
        with connection.makefile() as replies:
            reply = replies.readline()
    if reply != "ok\n":
        raise RuntimeError(f"{command}: {reply}")


class Member:
    def __init__(self, number, address):
        self.number = number
        self.address = address
        self.running = True

    def stop(self):
        control(f"stop {self.number}")
        self.running = False

    def run(self):
        if not self.running:
            control(f"restart {self.number}")
            self.running = True


class Cluster(list):
    def __init__(self, **_settings_of_the_jvms):
        addresses = os.environ["ZKCTL_CONNECT"].split(",")
        super().__init__(Member(*member) for member in enumerate(addresses, start=1))

    def start(self):
        for member in self:
            member.run()

    def terminate(self):
        """Leaves the servers running. Each test has a chroot of its own."""

    def get_logs(self):
        return []


common = types.ModuleType("kazoo.testing.common")
common.ZookeeperCluster = Cluster
sys.modules[common.__name__] = common


def pytest_addoption(parser):
    parser.addoption("--shard", default="0/1", help="I/N: run every Nth test, from the Ith on")


def pytest_collection_modifyitems(config, items):
    index, count = map(int, config.getoption("--shard").split("/"))
    items[:] = items[index::count]

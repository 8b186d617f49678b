"""A pytest plugin that removes two races from Kazoo's tests, without changing what they assert.

Some tests give other threads a tenth of a second, which a busy machine does not keep to. One test
expects the server to be slower than the client.
"""

import threading
import time

import pytest
from zkctl_cluster import Cluster, control

# In the tests whose ids contain one of these, every sleep and timeout is ten times as long.
SHORT_WAITS = (
    "::KazooLockingQueueTests::test_concurrent_execution",
    "::KazooPartitionerTests::test_connection_loss",
    "::KazooPartitionerTests::test_more_members",
    "::KazooPartitionerTests::test_party",
    "::KazooPatientChildrenWatcherTests::",
    "::TestClient::test_exists_watch",
    "::TestUnorderedXids::",
)

factor = 1
real_sleep, real_wait = time.sleep, threading.Condition.wait


def sleep(seconds):
    real_sleep(seconds * factor)


def wait(condition, timeout=None):
    return real_wait(condition, timeout and timeout * factor)


# Before Kazoo is imported, since it keeps references to `time.sleep`.
time.sleep, threading.Condition.wait = sleep, wait


def pytest_runtest_setup(item):
    global factor
    factor = 10 if any(name in item.nodeid for name in SHORT_WAITS) else 1


@pytest.fixture(autouse=True)
def slow_write(request, monkeypatch):
    """Holds back the reply to the write that `test_connection_dropped` expects to lose."""
    if request.node.name != "test_connection_dropped":
        return
    from kazoo.client import KazooClient

    def tell_all(verb):
        for member in Cluster():
            control(f"{verb} {member.number}")

    def release(_state):
        tell_all("catch-up")
        return True  # Removes this listener.

    def set_async(client, *arguments, send=KazooClient.set_async):
        tell_all("hold")
        client.add_listener(release)
        return send(client, *arguments)

    monkeypatch.setattr(KazooClient, "set_async", set_async)

"""One member of a fleet with Kazoo's SetPartitioner, for scripts/bench/shards.

`shard_member.py HOST:PORT PATH NAME ITEMS` behaves like harness/src/bin/zk-shard-member.rs.
"""

import sys
import threading
import time

from kazoo.client import KazooClient


def report(change: str, items: list[int]) -> None:
    now = time.time_ns()
    print("".join(f"{change} {item} {now}\n" for item in items), end="", flush=True)


def main() -> None:
    address, path, name, count = sys.argv[1:]
    # The session timeout and the settle time are this crate's defaults. Kazoo's are 10 s and 30 s.
    client = KazooClient(address, timeout=20)
    client.start()
    changed = threading.Event()
    stop = threading.Event()

    def await_end_of_input() -> None:
        sys.stdin.read()
        stop.set()
        changed.set()

    threading.Thread(target=await_end_of_input, daemon=True).start()
    member = client.SetPartitioner(
        path, range(int(count)), identifier=name, time_boundary=1, state_change_event=changed
    )
    share: list[int] = []
    while not stop.is_set():
        if member.failed:
            sys.exit("the partitioner has failed")
        if member.release:
            report("stop", share)
            share = []
            member.release_set()
            continue
        if member.acquired and not share:
            share = list(member)
            report("start", share)
        changed.wait()
        changed.clear()
    report("stop", share)
    # The end of the session releases the locks and leaves the party.
    client.stop()


if __name__ == "__main__":
    main()

"""Kazoo, measured. Same command line and output as `zk-bench client`.

    driver.py kazoo HOST:PORT WORK N LENGTH SIZE
"""

import gc
import logging
import os
import random
import resource
import sys
import threading
import time
from collections import deque
from contextlib import suppress
from itertools import count, cycle

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException
from kazoo.recipe.cache import TreeCache, TreeEvent
from kazoo.retry import KazooRetry

NO_SUCH_CALL = 64
WARMING_UP, MEASURING, OVER = range(3)
# The first thousand calls of a window take so long.
WARM_UP = 0.5
POOL_WARM_UP = 2
NODE = "/zk-bench-100"
TREE = "/zk-bench-tree"
MANY = "/zk-bench-many"

logging.disable(logging.CRITICAL)
_, _, address, work, n, length, size = sys.argv
n, size = int(n), int(size)
path = f"/zk-bench-{size}"
data = b"x" * size
stage = WARMING_UP
times = []
first_takes: list[float] = []
holder = threading.Lock()
holds = count()


def say(word):
    print(word, flush=True)


def stamp(word):
    say(f"{word} {time.time_ns()}")


def fail(what):
    print(f"{work}: {what}", file=sys.stderr, flush=True)
    os._exit(1)


def check(value, wanted):
    if value != wanted:
        fail(f"{value} instead of {wanted}")


class Worker:
    """One that calls, and counts."""

    def __init__(self):
        self.calls = 0
        # The numbers of its items or additions; see src/checks.rs.
        self.got: list[int] = []

    def did(self, start=None):
        """Counts a call; false when the measurement is over."""
        if start is not None and stage == MEASURING:
            times.append(time.perf_counter() - start)
        self.calls += 1
        return stage != OVER


def read_batch_and_write():
    for answer in [zk.get_async(random.choice(nodes)) for _ in range(128)]:
        check(len(answer.get()[0]), size)
    zk.set(path, data)


def sync(worker):
    call = {
        "sync-get": lambda: check(len(zk.get(random.choice(nodes))[0]), size),
        "sync-set": lambda: zk.set(path, data),
        "sync-batch": read_batch_and_write,
        "sync-list": lambda: check(len(zk.get_children(f"/zk-bench-list-{size}")), size),
    }[work]
    while True:
        start = time.perf_counter()
        call()
        if not worker.did(start):
            return


def pipe(worker):
    issue = {
        "pipe-get": lambda: zk.get_async(random.choice(nodes)),
        "pipe-set": lambda: zk.set_async(path, data),
        "pipe-create": lambda: zk.create_async(
            "/zk-bench/e-", data, ephemeral=True, sequence=True
        ),
    }
    # For pipe-mix-N, each Nth request is a set.
    mix = int(work[9:]) if work.startswith("pipe-mix-") else 0
    kinds = cycle(["pipe-get"] * (mix - 1) + ["pipe-set"] if mix else [work])
    pending = deque()
    while True:
        while len(pending) < n:
            kind = next(kinds)
            pending.append((kind, issue[kind]()))
        kind, answer = pending.popleft()
        answer = answer.get()
        if kind == "pipe-get":
            check(len(answer[0]), size)
        if not worker.did():
            break
    for _, answer in pending:
        answer.get()


def watch(worker):
    over = threading.Event()

    def armed(answer):
        if stage != OVER and len(answer.get()[0]) != 100:
            fail("another length")

    def arm(name):
        def fired(event):
            if event.type != "CHANGED":
                return over.is_set() or stage == OVER or fail(event.type)
            if worker.did():
                arm(name)
            else:
                over.set()

        zk.get_async(name, watch=fired).rawlink(armed)

    for i in range(n):
        arm(f"/w{i:06}")
    over.wait()


def lock(worker: Worker) -> None:
    """Checks the exclusion as `Exclusion` in src/checks.rs does."""
    client = zk if work == "lock" else connect()
    mine = client.Lock("/zk-bench-lock")
    while True:
        start = time.perf_counter()
        mine.acquire()
        if not holder.acquire(blocking=False):
            fail("the lock has two holders")
        if next(holds) < 10:
            time.sleep(0.005)
        holder.release()
        mine.release()
        if not worker.did(start):
            return


def add(worker: Worker) -> None:
    counter = zk.Counter("/zk-bench-counter")
    while True:
        counter += 1
        check(counter.post_value, counter.pre_value + 1)
        worker.got.append(counter.pre_value)
        if not worker.did():
            return


def pool(worker: Worker) -> None:
    queue = connect().LockingQueue(f"/zk-bench-{work}-{size}")
    while True:
        worker.got.append(int(queue.get()))
        time.sleep(int(work.removeprefix("pool-")) / 1000)
        check(queue.consume(), True)
        if not worker.did():
            return


def idle_worker(client: KazooClient) -> None:
    queue = client.LockingQueue(f"/zk-bench-{work}-{size}")
    while True:
        stamp(f"started {int(queue.get())}")
        time.sleep(0.05)
        check(queue.consume(), True)


def take(worker: Worker) -> None:
    client = connect()
    queue = (client.LockingQueue if work == "hold" else client.Queue)(f"/zk-bench-{work}-{size}")
    while True:
        start = time.perf_counter()
        worker.got.append(int(queue.get()))
        if work == "hold":
            check(queue.consume(), True)
        if not first_takes:
            first_takes.append(time.perf_counter() - start)
        if not worker.did():
            return


def keep(i: int) -> object:
    """Returns a member of a party, or a cache."""
    if work == "members":
        party = zk.Party(MANY, str(i))
        party.join()
        return party
    tree = TreeCache(zk, f"{MANY}/{i}")
    ready = threading.Event()
    tree.listen(lambda event: event.event_type == TreeEvent.INITIALIZED and ready.set())
    tree.start()
    ready.wait()
    check(tree.get_data(f"{MANY}/{i}") is not None, True)
    return tree


def set_watches():
    pending = deque()
    for i in range(n):
        pending.append(zk.exists_async(f"/zk-bench/{i:06}", watch=lambda event: None))
        if len(pending) == 1000:
            pending.popleft().get()
    for answer in pending:
        answer.get()


def walk():
    """Reads a tree. Whether a node has children is known from its Stat."""
    found, pending = deque([TREE]), deque()
    nodes = 0
    while found or pending:
        while found and len(pending) < 1000:
            node = found.popleft()
            pending.append((node, zk.get_async(node)))
        node, answer = pending.popleft()
        data, stat = answer.get()
        check(len(data), 100)
        nodes += 1
        if stat.numChildren:
            found.extend(f"{node}/{name}" for name in zk.get_children(node))
    check(nodes, n)


def cache():
    """After each line of input, waits until a hundred leaves of the tree have that data."""
    before = rss()
    tree = TreeCache(zk, TREE)
    ready = threading.Event()
    tree.listen(lambda event: event.event_type == TreeEvent.INITIALIZED and ready.set())
    tree.start()
    ready.wait()

    def held(node):
        children = (held(f"{node}/{name}") for name in tree.get_children(node))
        return (tree.get_data(node) is not None) + sum(children)

    say("done")
    check(held(TREE), n)
    say(f"heap {rss() - before}")
    while new := go().strip():
        for i in range(100):
            while not tree.get_data(f"{TREE}/child-{i:06}/child-000000").data.startswith(new.encode()):
                time.sleep(0.001)
        stamp("right")


def rss():
    gc.collect()
    with open("/proc/self/statm") as statm:
        return int(statm.read().split()[1]) * resource.getpagesize()


def go():
    return sys.stdin.readline()


def wait_end():
    while go():
        pass
    os._exit(0)


def once():
    check(len(zk.get(NODE)[0]), 100)
    if work == "connect":
        stamp("answered")
    elif work == "inflight":
        say("ready")
        go()
        pending = [zk.get_async(NODE) for _ in range(n)]
        say("full")
        for answer in pending:
            check(len(answer.get()[0]), 100)
        say("done")
    elif work == "watched":
        say("ready")
        go()
        set_watches()
        say("full")
    elif work == "rearm":
        set_watches()

        def answer_again():
            try:
                zk.get(NODE)
                stamp("answered")
            except Exception:
                pass

        def heard(state):
            if state == KazooState.CONNECTED:
                stamp("resumed")
                threading.Thread(target=answer_again).start()

        zk.add_listener(heard)
        say("ready")
    elif work == "walk":
        say("ready")
        go()
        walk()
        say("done")
    elif work == "cache":
        say("ready")
        go()
        cache()
    elif work in ("members", "caches"):
        say("ready")
        go()
        _kept = [keep(i) for i in range(n)]
        say("full")
    elif work == "idle-pool":
        for _ in range(n):
            threading.Thread(target=idle_worker, args=(connect(),)).start()
        say("ready")
    elif work == "delete":
        say("ready")
        go()
        zk.delete(TREE, recursive=True)
        say("done")
        if zk.exists(TREE):
            fail("it is still there")
    else:
        os._exit(NO_SUCH_CALL)
    wait_end()


def reading():
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return (
        time.perf_counter(),
        sum(worker.calls for worker in workers),
        (usage.ru_utime + usage.ru_stime) * 1e6,
        usage.ru_nvcsw + usage.ru_nivcsw,
    )


def connect() -> KazooClient:
    # By default, a recipe gives up after it has lost a race twice.
    at_once = KazooRetry(max_tries=-1, delay=0)
    secure = certificates is not None
    client = KazooClient(hosts=address, timeout=30, command_retry=at_once, use_ssl=secure, **tls)
    client.start()
    return client


def keep_writing(writer: int) -> None:
    """One writer of the work "failover"; see src/failover.rs."""
    client = KazooClient(hosts=address, timeout=size)
    client.start()
    while True:
        with suppress(KazooException):
            client.set("/zk-bench-failover", b"x")
            if session := client.client_id:
                # One system call, so that the lines of the threads do not mix.
                os.write(1, f"wrote {writer} {session[0]}\n".encode())
        time.sleep(0.05)


if work == "failover":
    for number in range(int(n)):
        threading.Thread(target=keep_writing, args=(number,)).start()
    sys.stdin.read()
    os._exit(0)
certificates = os.environ.get("ZK_BENCH_TLS")
files = {"ca": "ca.crt", "certfile": "client.crt", "keyfile": "client.key"}
tls = {name: f"{certificates}/{file}" for name, file in files.items() if certificates}
zk = connect()
recipes = {"lock": lock, "lock-sessions": lock, "add": add, "take": take, "hold": take}
if work.startswith("pool-"):
    recipes[work] = pool
run = {"watch": watch, **recipes}.get(work)
run = run or (sync if work.startswith("sync-") else pipe if work.startswith("pipe-") else None)
if run is None:
    once()
# The nodes that gets read, as in src/nodes.rs.
nodes = [f"/zk-read/{i:05}-{size}" for i in range(min(20_000, (64 << 20) // max(size, 1)))]
workers = [Worker() for _ in range(n if run is sync or work in recipes else 1)]


def guarded(worker):
    try:
        run(worker)
    except Exception as error:
        fail(repr(error))


threads = [threading.Thread(target=guarded, args=(worker,)) for worker in workers]
for thread in threads:
    thread.start()
while run is take and not first_takes:
    time.sleep(0.01)
# Each contender lists all others before the lock begins to move steadily.
time.sleep(POOL_WARM_UP if run is pool else WARM_UP + (0.004 * n if run is lock else 0))
stage = MEASURING
before = reading()
time.sleep(float(length[:-1]))
after = reading()
stage = OVER
for thread in threads:
    thread.join()
seconds, calls, cpu, switches = (b - a for a, b in zip(before, after))
line = f"calls {calls} seconds {seconds:.6f} cpu_us {cpu:.0f} switches {switches}"
if times:
    times.sort()
    p50, p99 = (times[len(times) * share // 100] * 1e6 for share in (50, 99))
    line += f" p50_us {p50:.2f} p99_us {p99:.2f}"
if first_takes:
    line += f" first_ms {first_takes[0] * 1e3:.2f}"
say(line)
if run in (add, take, pool):
    say("got " + " ".join(",".join(map(str, worker.got)) for worker in workers))
while go():
    pass
zk.stop()
os._exit(0)

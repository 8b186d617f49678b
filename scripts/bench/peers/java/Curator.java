import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.AtomicValue;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.framework.recipes.cache.TreeCacheEvent;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.zookeeper.CreateMode;

/**
 * Curator's recipes, measured. Same command line, input and output as Driver.
 *
 * <p>Curator curator HOST:PORT WORK N LENGTH SIZE
 */
public class Curator {
    static final String TREE = "/zk-bench-tree", MANY = "/zk-bench-many";
    /** The clients of the current job. */
    static final List<CuratorFramework> clients = new CopyOnWriteArrayList<>();
    /** The recipes that must outlive the measurement of the memory. */
    static final List<Object> kept = new ArrayList<>();

    /**
     * After each line of input, waits until a hundred leaves of the tree have that data.
     *
     * <p>This is Curator's older cache. The newer one, CuratorCache, counts its reads in flight with a
     * Phaser, which fails above 65,535. It then lacks nodes, and nothing but its log says so.
     */
    static void cache(CuratorFramework curator) throws Exception {
        Driver.say("ready");
        Driver.go();
        long before = heap();
        CountDownLatch complete = new CountDownLatch(1);
        TreeCache cache = new TreeCache(curator, TREE);
        cache.getListenable().addListener((zk, event) -> {
            if (event.getType() == TreeCacheEvent.Type.INITIALIZED) complete.countDown();
        });
        cache.start();
        complete.await();
        Driver.say("done");
        Driver.check(cache.size(), Driver.n);
        Driver.say("heap " + (heap() - before));
        for (String data; (data = Driver.in.readLine()) != null; Driver.stamp("right")) {
            for (int i = 0; i < 100; i++) {
                String path = String.format("%s/child-%06d/child-000000", TREE, i);
                while (!new String(cache.getCurrentData(path).getData()).startsWith(data))
                    Thread.sleep(1);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    static long heap() {
        System.gc();
        return Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory();
    }

    static CuratorFramework connect() throws Exception {
        CuratorFramework curator =
                CuratorFrameworkFactory.newClient(Driver.address, 30000, 15000, new RetryOneTime(100));
        clients.add(curator);
        curator.start();
        curator.blockUntilConnected();
        return curator;
    }

    /** Checks the exclusion as `Exclusion` in src/checks.rs does. */
    static void lock(CuratorFramework curator) throws Exception {
        AtomicBoolean held = new AtomicBoolean();
        AtomicInteger holds = new AtomicInteger();
        Driver.Worker[] workers = Driver.workers(Driver.n);
        Thread[] threads = Driver.threads(workers, worker -> () -> {
            CuratorFramework own = Driver.work.equals("lock") ? curator : connect();
            InterProcessMutex lock = new InterProcessMutex(own, "/zk-bench-lock");
            long start;
            do {
                start = System.nanoTime();
                lock.acquire();
                if (held.getAndSet(true)) Driver.fail("the lock has two holders");
                if (holds.getAndIncrement() < 10) Thread.sleep(5);
                held.set(false);
                lock.release();
            } while (worker.took(start));
        });
        Driver.say(Driver.figures(workers, threads));
    }

    static void add(CuratorFramework curator) throws Exception {
        Driver.Worker[] workers = Driver.workers(Driver.n);
        Driver.say(Driver.figures(workers, Driver.threads(workers, worker -> () -> {
            RetryNTimes atOnce = new RetryNTimes(Integer.MAX_VALUE, 0);
            var counter = new DistributedAtomicLong(curator, "/zk-bench-counter", atOnce);
            do {
                AtomicValue<Long> change = counter.add(1L);
                if (!change.succeeded() || change.postValue() != change.preValue() + 1)
                    Driver.fail("an addition went wrong");
                worker.got.add(change.preValue());
            } while (worker.did());
        })));
        sayGot(workers);
    }

    /** A DistributedQueue calls its consumer; with a lock path, it removes the item afterwards. */
    static void take(boolean locking) throws Exception {
        String path = "/zk-bench-" + Driver.work + "-" + Driver.size + "-curator";
        Driver.Worker[] workers = Driver.workers(Driver.n);
        CountDownLatch first = new CountDownLatch(1), stopped = new CountDownLatch(Driver.n);
        List<QueueBuilder<Long>> queues = new ArrayList<>();
        for (Driver.Worker worker : workers) {
            Taker taker = new Taker(worker, locking, first, stopped);
            String items = locking ? path + "/entries" : path;
            QueueBuilder<Long> queue = QueueBuilder.builder(connect(), taker, taker, items);
            queues.add(locking ? queue.lockPath(path + "/taken") : queue);
        }
        long start = System.nanoTime();
        for (QueueBuilder<Long> queue : queues) queue.buildQueue().start();
        first.await();
        String firstMs = String.format(" first_ms %.2f", (System.nanoTime() - start) / 1e6);
        Thread[] waiting = Driver.threads(workers, worker -> stopped::await);
        Driver.say(Driver.figures(workers, waiting) + firstMs);
        sayGot(workers);
    }

    /** Prints the number and the time of each job that starts. */
    static void idlePool() throws Exception {
        String path = "/zk-bench-" + Driver.work + "-" + Driver.size + "-curator";
        Taker worker = new Taker(null, true, null, null) {
            @Override
            public void consumeMessage(Long number) throws Exception {
                Driver.stamp("started " + number);
                Thread.sleep(50);
            }
        };
        for (int i = 0; i < Driver.n; i++) {
            QueueBuilder<Long> queue = QueueBuilder.builder(connect(), worker, worker, path + "/entries");
            queue.lockPath(path + "/taken").buildQueue().start();
        }
        Driver.say("ready");
        Driver.waitEnd();
    }

    static class Taker implements QueueConsumer<Long>, QueueSerializer<Long> {
        final Driver.Worker worker;
        final boolean locking;
        final CountDownLatch first, stopped;

        Taker(Driver.Worker worker, boolean locking, CountDownLatch first, CountDownLatch stopped) {
            this.worker = worker;
            this.locking = locking;
            this.first = first;
            this.stopped = stopped;
        }

        /** Never returns from the last item, because closing the queue could lose one. */
        @Override
        public void consumeMessage(Long number) throws Exception {
            first.countDown();
            if (Driver.itemMs() > 0) Thread.sleep(Driver.itemMs());
            boolean goesOn = worker.did();
            if (goesOn || !locking) worker.got.add(number);
            if (goesOn) return;
            stopped.countDown();
            Thread.sleep(Long.MAX_VALUE);
        }

        @Override
        public void stateChanged(CuratorFramework curator, ConnectionState state) {}

        @Override
        public byte[] serialize(Long number) {
            return String.format("%0100d", number).getBytes(StandardCharsets.US_ASCII);
        }

        @Override
        public Long deserialize(byte[] data) {
            return Long.valueOf(new String(data, StandardCharsets.US_ASCII));
        }
    }

    static void sayGot(Driver.Worker[] workers) {
        Driver.say("got " + Arrays.stream(workers)
                .map(w -> w.got.stream().map(String::valueOf).collect(Collectors.joining(",")))
                .collect(Collectors.joining(" ")));
    }

    /** A member is a PersistentNode, since each GroupMember also caches all other members. */
    static void keep(CuratorFramework curator) throws Exception {
        Driver.say("ready");
        Driver.go();
        ServiceDiscovery<Void> discovery = null;
        for (int i = 0; i < Driver.n; i++) {
            String path = MANY + "/" + i;
            if (Driver.work.equals("members")) {
                var node = new PersistentNode(curator, CreateMode.EPHEMERAL, false, path, new byte[1]);
                node.start();
                node.waitForInitialCreate(20, TimeUnit.SECONDS);
                kept.add(node);
            } else if (Driver.work.equals("registrations")) {
                if (discovery == null) {
                    var builder = ServiceDiscoveryBuilder.builder(Void.class).client(curator);
                    discovery = builder.basePath(MANY).build();
                    discovery.start();
                    kept.add(discovery);
                }
                var instance = ServiceInstance.<Void>builder().name("service").id("" + i);
                discovery.registerService(instance.build());
            } else {
                CountDownLatch complete = new CountDownLatch(1);
                CuratorCache cache = CuratorCache.build(curator, path);
                cache.listenable().addListener(
                        CuratorCacheListener.builder().forInitialized(complete::countDown).build());
                cache.start();
                complete.await();
                Driver.check(cache.size(), 1);
                kept.add(cache);
            }
        }
        Driver.say("full");
        Driver.waitEnd();
    }

    public static void main(String[] args) throws Exception {
        // The list of a long queue has more than the default of 1 MB.
        System.setProperty("jute.maxbuffer", Integer.toString(64 << 20));
        Driver.serve(args, Curator::job);
    }

    static void job() throws Exception {
        switch (Driver.work) {
            case "cache" -> cache(connect());
            case "lock", "lock-sessions" -> lock(connect());
            case "add" -> add(connect());
            case "take", "hold", "pool-300", "pool-1000" -> take(!Driver.work.equals("take"));
            case "idle-pool" -> idlePool();
            case "members", "registrations", "caches" -> keep(connect());
            default -> Runtime.getRuntime().halt(Driver.NO_SUCH_CALL);
        }
        Thread[] closing = clients.stream().map(it -> new Thread(it::close)).toArray(Thread[]::new);
        for (Thread thread : closing) thread.start();
        for (Thread thread : closing) thread.join();
        clients.clear();
    }
}

// Go's client, measured. Same command line and output as `zk-bench client`.
//
//	go-driver go HOST:PORT WORK N LENGTH SIZE
//
// The client has only blocking calls, so goroutines stand for threads and for requests in flight.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

const noSuchCall = 64

const (
	warmingUp = iota
	measuring
	over
)

var (
	address, work string
	n, size       int
	stage         atomic.Int32
	input         = bufio.NewReader(os.Stdin)
	open          = zk.WorldACL(zk.PermAll)
)

// A worker is one goroutine that repeats a call.
type worker struct {
	calls  atomic.Int64
	random *rand.Rand
	times  []time.Duration
	// The numbers of its additions; see src/checks.rs.
	got []string
}

func must[T any](value T, err error) T {
	succeed(err)
	return value
}

func succeed(err error) {
	if err != nil {
		log.Fatalf("%s: %v", work, err)
	}
}

func check(value, wanted int) {
	if value != wanted {
		log.Fatalf("%s: %d instead of %d", work, value, wanted)
	}
}

func connect() *zk.Conn {
	silent := zk.WithLogger(log.New(io.Discard, "", 0))
	conn, _, err := zk.Connect(strings.Split(address, ","), 30*time.Second, silent)
	succeed(err)
	return conn
}

// read checks the length of a node's data, and returns its stat.
func read(conn *zk.Conn, path string, length int) *zk.Stat {
	data, stat, err := conn.Get(path)
	succeed(err)
	check(len(data), length)
	return stat
}

// together runs `count` calls at the same time.
func together(count int, call func(i int)) {
	var group sync.WaitGroup
	group.Add(count)
	for i := 0; i < count; i++ {
		go func(i int) {
			defer group.Done()
			call(i)
		}(i)
	}
	group.Wait()
}

// readNodes returns the nodes that gets read, as in src/nodes.rs.
func readNodes() []string {
	var nodes []string
	for i := 0; i < 20_000 && (i+1)*size <= 64<<20; i++ {
		nodes = append(nodes, fmt.Sprintf("/zk-read/%05d-%d", i, size))
	}
	return nodes
}

// repeatedCall returns a function that prepares the call of one worker, or nil for other work.
func repeatedCall(conn *zk.Conn) func(*worker) func() {
	path, data := fmt.Sprintf("/zk-bench-%d", size), bytes.Repeat([]byte("x"), size)
	switch work {
	case "sync-get", "pipe-get":
		nodes := readNodes()
		return func(own *worker) func() {
			return func() { read(conn, nodes[own.random.Intn(len(nodes))], size) }
		}
	case "sync-set", "pipe-set":
		return func(*worker) func() {
			return func() { must(conn.Set(path, data, -1)) }
		}
	case "pipe-create":
		return func(*worker) func() {
			return func() { must(conn.Create("/zk-bench/e-", data, zk.FlagEphemeral|zk.FlagSequence, open)) }
		}
	case "sync-batch":
		nodes := readNodes()
		return func(own *worker) func() {
			return func() {
				first := own.random.Intn(len(nodes))
				together(128, func(i int) { read(conn, nodes[(first+i)%len(nodes)], size) })
				must(conn.Set(path, data, -1))
			}
		}
	case "lock", "lock-sessions":
		return func(*worker) func() { return contender(conn) }
	case "add":
		return func(own *worker) func() {
			return func() { own.got = append(own.got, strconv.Itoa(add(conn))) }
		}
	}
	return nil
}

var (
	isHeld atomic.Bool
	holds  atomic.Int64
)

// contender checks the exclusion as `Exclusion` in src/checks.rs does.
func contender(conn *zk.Conn) func() {
	if work == "lock-sessions" {
		conn = connect()
	}
	lock := zk.NewLock(conn, "/zk-bench-lock", open)
	return func() {
		succeed(lock.Lock())
		if isHeld.Swap(true) {
			log.Fatal("the lock has two holders")
		}
		if holds.Add(1) <= 10 {
			time.Sleep(5 * time.Millisecond)
		}
		isHeld.Store(false)
		succeed(lock.Unlock())
	}
}

// add increments the counter with a read and a conditional write, and returns its old value.
func add(conn *zk.Conn) int {
	const path = "/zk-bench-counter"
	for {
		old := 0
		data, stat, err := conn.Get(path)
		if err == zk.ErrNoNode {
			_, err = conn.Create(path, []byte("1"), 0, open)
		} else if err == nil {
			old = must(strconv.Atoi(string(data)))
			_, err = conn.Set(path, []byte(strconv.Itoa(old+1)), stat.Version)
		}
		if err != zk.ErrBadVersion && err != zk.ErrNodeExists {
			succeed(err)
			return old
		}
	}
}

// A reading has the counters of the process at one moment.
type reading struct {
	at                     time.Time
	calls, cpuNs, switches int64
}

func takeReading(workers []worker) reading {
	var usage syscall.Rusage
	succeed(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	now := reading{time.Now(), 0, usage.Utime.Nano() + usage.Stime.Nano(), usage.Nvcsw + usage.Nivcsw}
	for i := range workers {
		now.calls += workers[i].calls.Load()
	}
	return now
}

func measure(prepare func(*worker) func(), length time.Duration) {
	workers := make([]worker, n)
	var before, after reading
	together(n+1, func(i int) {
		if i == n {
			time.Sleep(time.Duration(200+n) * time.Millisecond)
			stage.Store(measuring)
			before = takeReading(workers)
			time.Sleep(length)
			after = takeReading(workers)
			stage.Store(over)
			return
		}
		own := &workers[i]
		own.random = rand.New(rand.NewSource(time.Now().UnixNano() + int64(i)))
		for call := prepare(own); stage.Load() != over; own.calls.Add(1) {
			start := time.Now()
			call()
			if stage.Load() == measuring {
				own.times = append(own.times, time.Since(start))
			}
		}
	})

	fmt.Printf("calls %d seconds %.6f cpu_us %d switches %d", after.calls-before.calls,
		after.at.Sub(before.at).Seconds(), (after.cpuNs-before.cpuNs)/1000, after.switches-before.switches)
	var times []time.Duration
	var got []string
	for i := range workers {
		times = append(times, workers[i].times...)
		got = append(got, strings.Join(workers[i].got, ","))
	}
	sort.Slice(times, func(i, j int) bool { return times[i] < times[j] })
	if len(times) > 0 {
		micros := func(share int) float64 { return times[len(times)*share/100].Seconds() * 1e6 }
		fmt.Printf(" p50_us %.2f p99_us %.2f", micros(50), micros(99))
	}
	fmt.Println()
	if work == "add" {
		fmt.Println("got", strings.Join(got, " "))
	}
}

// walk reads a tree with up to 1,000 requests in flight, and returns the number of its nodes.
func walk(conn *zk.Conn, path string, inFlight chan struct{}) int {
	var children []string
	inFlight <- struct{}{}
	if read(conn, path, 100).NumChildren > 0 {
		var err error
		children, _, err = conn.Children(path)
		succeed(err)
	}
	<-inFlight
	var count atomic.Int64
	together(len(children), func(i int) { count.Add(int64(walk(conn, path+"/"+children[i], inFlight))) })
	return 1 + int(count.Load())
}

func main() {
	address, work = os.Args[2], os.Args[3]
	n, size = must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[6]))
	conn := connect()
	defer conn.Close()
	read(conn, "/zk-bench-100", 100)
	if prepare := repeatedCall(conn); prepare != nil {
		measure(prepare, must(time.ParseDuration(os.Args[5])))
	} else if work == "connect" {
		fmt.Println("answered", time.Now().UnixNano())
	} else if work == "walk" {
		fmt.Println("ready")
		must(input.ReadString('\n'))
		check(walk(conn, "/zk-bench-tree", make(chan struct{}, 1000)), n)
		fmt.Println("done")
	} else {
		os.Exit(noSuchCall)
	}
	must(io.Copy(io.Discard, input))
}

package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Fault is a temporary failure.
type Fault struct {
	Kind string
	At   time.Duration // start time, relative to the beginning of the fault schedule
	For  time.Duration
	On   int           // index of the machine
	With time.Duration // the added latency, or the clock offset
}

func (f Fault) String() string {
	s := fmt.Sprintf("%6.2fs %-12s n%d for %.2fs", f.At.Seconds(), f.Kind, f.On+1, f.For.Seconds())
	if f.With != 0 {
		s += fmt.Sprintf(" by %v", f.With)
	}
	return s
}

type faultKind struct {
	name    string
	weight  int
	longest time.Duration
}

// kinds lists the faults that are drawn at random.
var kinds = []faultKind{
	{"kill", 20, 4 * time.Second},
	{"powercut", 16, 5 * time.Second},
	{"restart", 8, 2 * time.Second},
	{"isolate", 14, 6 * time.Second},
	{"bridge", 5, 5 * time.Second},
	{"mute", 5, 5 * time.Second},
	{"deaf", 5, 5 * time.Second},
	{"slowdisk", 6, 4 * time.Second},
	{"hang", 6, 4 * time.Second},
	{"eio", 4, 3 * time.Second},
	{"slowlinks", 6, 4 * time.Second},
	{"killtwo", 4, 4 * time.Second},
	{"killall", 3, 3 * time.Second},
	{"cuttwo", 6, 4 * time.Second},
	{"cutall", 8, 3 * time.Second},
	{"flap", 3, 3 * time.Second},
	{"flip", 5, time.Second},
	{"full", 5, 4 * time.Second},
	{"pause", 8, 5 * time.Second},
	{"longpause", 3, 10 * time.Second},
	{"longisolate", 3, 10 * time.Second},
	{"longbridge", 2, 10 * time.Second},
	{"reject", 5, 6 * time.Second},
	{"rejectout", 3, 5 * time.Second},
	{"rejectin", 3, 5 * time.Second},
	{"rejectbridge", 4, 6 * time.Second},
	{"proxy", 6, 600 * time.Millisecond},
	{"freeze", 6, 8 * time.Second},
	{"slowbeats", 5, 5 * time.Second},
	{"slowappends", 5, 5 * time.Second},
	{"slowcalls", 4, 5 * time.Second},
	{"overtake", 6, 2 * time.Second},
	// These are lastingKinds, but end after a while.
	{"drop-in", 4, 8 * time.Second},
	{"drop-out", 3, 8 * time.Second},
	{"low-mtu-node", 3, 8 * time.Second},
	{"low-mtu-path", 3, 8 * time.Second},
	{"loss-node", 3, 8 * time.Second},
}

// longFault is added to the duration of the long fault kinds. It is long enough for the cluster to drop an unreachable node's consumers and
// transient queues.
const longFault = 12 * time.Second

// Draw returns random faults that begin within the given period. They may overlap.
func Draw(rng *rand.Rand, load time.Duration, machines int) []Fault {
	var faults []Fault
	at := upTo(rng, 2*time.Second)
	for at < load {
		faults = append(faults, drawFault(rng, drawKind(rng), at, machines))
		at += 300*time.Millisecond + upTo(rng, 6*time.Second)
	}
	return faults
}

// upTo returns a random duration below limit.
func upTo(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}

// drawKind picks an index into kinds, by weight.
func drawKind(rng *rand.Rand) (kind int) {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	for n := rng.IntN(total); n >= kinds[kind].weight; kind++ {
		n -= kinds[kind].weight
	}
	return kind
}

func drawFault(rng *rand.Rand, kind int, at time.Duration, machines int) Fault {
	k := kinds[kind]
	f := Fault{Kind: k.name, At: at, On: rng.IntN(machines), For: 200*time.Millisecond + upTo(rng, k.longest)}
	switch f.Kind {
	case "flip":
		f.On = machines - 1 // always corrupt the last machine; that keeps a majority intact, and also machine 0, whose log the checks replay
	case "slowdisk":
		f.With = 20*time.Millisecond + upTo(rng, 400*time.Millisecond)
	case "slowlinks":
		f.With = 5*time.Millisecond + upTo(rng, 200*time.Millisecond)
	case "slowbeats", "slowappends", "slowcalls", "overtake":
		f.With = 100*time.Millisecond + upTo(rng, 3*time.Second)
	case "longpause", "longisolate", "longbridge":
		f.For += longFault
	}
	return f
}

// Inject injects one fault and returns when it has ended.
func (c *Cluster) Inject(f Fault) {
	m := c.Machines[f.On]
	defer c.faults.begin()()
	if kind, ok := findLastingKind(f.Kind); ok {
		defer c.unreachable.begin(c.affected(f)...)()
		defer kind.begin(victim{c, f.On, rand.New(rand.NewPCG(uint64(f.For), 0))})()
		time.Sleep(f.For)
		return
	}
	f.Kind = strings.TrimPrefix(f.Kind, "long")
	switch f.Kind { // record the faults that can make a leader treat a consumer's node as dead
	case "isolate", "mute", "deaf", "bridge", "slowlinks", "hang", "eio",
		"pause", "reject", "rejectout", "rejectin", "rejectbridge", "freeze", "slowbeats", "slowappends", "slowcalls", "overtake":
		defer c.unreachable.begin(c.affected(f)...)()
	}
	if !c.injectProcess(m, f) && !c.injectNetwork(m, f) && !c.injectDisk(m, f) {
		c.haltSeveral(f)
	}
}

// injectProcess injects f if it is a fault of one process or its clock, and reports whether it was.
func (c *Cluster) injectProcess(m *Machine, f Fault) bool {
	switch f.Kind {
	case "kill":
		m.Kill()
		time.Sleep(f.For)
		m.Start()
	case "powercut":
		m.Crash()
		time.Sleep(f.For)
		m.Start()
	case "restart":
		m.Stop()
		time.Sleep(f.For)
		m.Start()
	case "clockstep":
		m.SetClock(f.With)
		time.Sleep(f.For)
		m.SetClock(0)
		time.Sleep(clockSettleTime)
	case "metalag":
		c.returnWithOldMetadata(f)
	case "pause":
		resume := c.Pause(f.On)
		time.Sleep(f.For)
		resume()
	case "flap":
		for range 4 {
			m.Kill()
			time.Sleep(f.For / 8)
			m.Start()
			time.Sleep(f.For / 8)
		}
	default:
		return false
	}
	return true
}

// injectNetwork injects f if it is a fault of the network, and reports whether it was.
func (c *Cluster) injectNetwork(m *Machine, f Fault) bool {
	switch f.Kind {
	case "isolate":
		heal := c.Isolate(f.On)
		over := c.isolated.begin(m)
		time.Sleep(f.For)
		over()
		heal()
	case "bridge", "mute", "deaf":
		c.oneWay(f)
	case "reject", "rejectout", "rejectin", "rejectbridge", "proxy":
		c.reject(f)
	case "slowbeats", "slowappends", "slowcalls":
		c.delayRPCs(f)
	case "overtake":
		c.overtake(f)
	case "slowlinks":
		c.logger.Info("-- links are slow", "node", m.Name, "latency", f.With)
		c.delay(m, f.With)
		time.Sleep(f.For)
		c.delay(m, linkLatency)
	default:
		return false
	}
	return true
}

// injectDisk injects f if it is a fault of the disk, and reports whether it was.
func (c *Cluster) injectDisk(m *Machine, f Fault) bool {
	switch f.Kind {
	case "oldflip":
		m.flipSealed(f)
	case "fileflip", "fileloss":
		m.damageStreamFile(f)
	case "freeze":
		thaw := m.FreezeDisk()
		time.Sleep(f.For)
		thaw()
	case "slowdisk":
		c.logger.Info("-- disk is slow", "node", m.Name, "sync", f.With)
		m.SlowDisk(f.With)
		time.Sleep(f.For)
		m.SlowDisk(syncTime)
	case "hang", "eio":
		c.failDisk(m, f)
	case "flip":
		m.flip(rand.New(rand.NewPCG(uint64(f.At), 0)))
		time.Sleep(f.For)
	case "full":
		c.logger.Info("-- disk is full", "node", m.Name)
		c.diskWasFull.Store(true)
		m.fill(true)
		time.Sleep(f.For)
		c.logger.Info("-- disk has room", "node", m.Name)
		m.fill(false)
	default:
		return false
	}
	return true
}

// affected returns the machines whose links a fault affects.
func (c *Cluster) affected(f Fault) []*Machine {
	if strings.HasSuffix(f.Kind, "-path") { // the other end is drawn later
		return c.Machines
	}
	if strings.HasSuffix(f.Kind, "bridge") {
		return []*Machine{c.Machines[f.On], c.Machines[c.other(f.On)]}
	}
	return []*Machine{c.Machines[f.On]}
}

// other returns the machine after machine i. A "bridge" fault separates these two machines.
func (c *Cluster) other(i int) int { return (i + 1) % len(c.Machines) }

// oneWay cuts a machine's outbound traffic, its inbound traffic, or all its traffic with one peer.
func (c *Cluster) oneWay(f Fault) {
	c.logger.Info("-- "+f.Kind, "node", c.Machines[f.On].Name)
	var links []link
	switch f.Kind {
	case "mute":
		links = c.linksFrom(f.On)
	case "deaf":
		links = c.linksTo(f.On)
	case "bridge":
		links = []link{{f.On, c.other(f.On)}, {c.other(f.On), f.On}}
	}
	for _, l := range links {
		c.Cut(l.from, l.to)
	}
	time.Sleep(f.For)
	c.logger.Info("-- no more "+f.Kind, "node", c.Machines[f.On].Name)
	for _, l := range links {
		c.Heal(l.from, l.to)
	}
}

// scheduleStallTimeout is the nodes' disk stall timeout. It is short enough that a node with a hung disk exits before the fault schedule
// ends. It is long enough that nodes survive every temporary disk freeze.
const scheduleStallTimeout = 10 * time.Second

// diskExitTime is the time allowed for a process to exit after its disk hangs or fails.
const diskExitTime = scheduleStallTimeout + 5*time.Second

// failDisk makes a disk hang or fail, and checks that the node's process exits. It skips the check if another fault overlaps, because that
// fault may isolate the node. An isolated node may never write to its disk, and so never notice the failure.
func (c *Cluster) failDisk(m *Machine, f Fault) {
	began := time.Now()
	ended := m.BreakDisk(f.Kind == "hang")
	if ended == nil {
		return
	}
	timer := time.NewTimer(diskExitTime)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
		if c.faults.count(nil, time.Now(), began) <= 1 {
			c.failure("%s still runs %v after its disk broke (%s)", m.Name, diskExitTime, f.Kind)
		}
		m.Kill()
	}
	time.Sleep(f.For)
	m.Start()
}

// haltSeveral kills several machines at once, or cuts their power.
func (c *Cluster) haltSeveral(f Fault) {
	n := len(c.Machines)
	hit := c.Machines
	if f.Kind == "killtwo" || f.Kind == "cuttwo" {
		hit = []*Machine{hit[f.On], hit[(f.On+1)%n]}
	}
	for _, m := range hit {
		if f.Kind == "cuttwo" || f.Kind == "cutall" {
			m.Crash()
		} else {
			m.Kill()
		}
	}
	for i := range hit {
		time.Sleep(f.For / time.Duration(n))
		hit[(i+f.On)%len(hit)].Start()
	}
}

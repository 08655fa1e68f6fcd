package operator

import (
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/process"
	"github.com/warrenmq/warren/internal/budget"
)

// Process describes the node's process and its resource use.
type Process struct {
	Name, Version, DataDir string
	ConfigFiles            []string
	Started                time.Time
	Alarms                 *alarm.Alarms
	Budget                 *budget.Budget
	Clients                *clients.Clients
	Endpoints              *endpoints.Set
	Ineligible             *nodestate.Ineligibility
	Logs                   Log           // may be nil
	LagAlarm               func() string // the reason why max-lag blocks publishers, or ""
}

// Node describes this node, and returns its statistics in the order of observe.NodeSchema.
func (p *Process) Node() (management.Node, []uint64) {
	s := p.Alarms.Status()
	clients := p.Clients.Count()
	files, most := process.OpenFiles()
	row := machineRow(s, clients)
	return management.Node{
		Name: p.Name, Type: "disc", Running: true, Partitions: []string{}, OSPid: strconv.Itoa(os.Getpid()),
		Uptime: time.Since(p.Started).Milliseconds(), Processors: processors, RunQueue: int(read(runnable)),
		ProcUsed: runtime.NumGoroutine(), ProcTotal: 1 << 20, FDUsed: files, FDTotal: most, SocketsTotal: most,
		MemUsed: s.MemoryUsed, MemLimit: s.MemoryLimit, MemTotal: s.MemoryTotal, MemWatermark: s.Watermark.String(), MemAlarm: s.Alarms&alarm.Memory != 0,
		DiskFree: s.DiskFree, DiskTotal: s.DiskTotal, DiskFreeLimit: s.DiskFreeLimit, DiskFreeAlarm: s.Alarms&alarm.Disk != 0,
		MemoryBudget: management.DescribeMemoryBudget(p.Budget), RatesMode: "basic", Version: p.Version, DataDir: p.DataDir, DBDir: p.DataDir,
		Connections: clients, Listeners: p.Endpoints.Listeners(), Contexts: p.Endpoints.Contexts(), BeingDrained: p.Ineligible.Is(nodestate.Maintenance),
		EnabledPlugins: p.Endpoints.Plugins.Status().Running, OS: runtime.GOOS, MemStrategy: "rss", ConfigFiles: p.ConfigFiles, LogFiles: p.logPlaces(),
		StandbyLagAlarm: p.LagAlarm() != "", PluginWarnings: p.Endpoints.Plugins.Status().Warnings(),
	}, row
}

func (p *Process) logPlaces() []string {
	if p.Logs == nil {
		return nil
	}
	return p.Logs.Places()
}

// Memory returns a breakdown of the process's memory use.
func (p *Process) Memory() management.Memory {
	m := management.Memory{
		Node: p.Name, Total: p.Alarms.Status().MemoryUsed,
		Binary:          read("/memory/classes/heap/objects:bytes"),
		OtherProc:       read("/memory/classes/heap/stacks:bytes") + read("/memory/classes/os-stacks:bytes"),
		AllocatedUnused: read("/memory/classes/heap/unused:bytes") + read("/memory/classes/heap/free:bytes"),
		Allocated:       read("/memory/classes/total:bytes") - read("/memory/classes/heap/released:bytes"),
	}
	m.OtherSystem = m.Allocated - min(m.Allocated, m.Binary+m.OtherProc+m.AllocatedUnused)
	m.ReservedUnallocated = m.Total - min(m.Total, m.Allocated)
	return m
}

const runnable = "/sched/goroutines/runnable:goroutines"

// read returns the value of a Go runtime metric, or 0 if the metric is not supported.
func read(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}

// Sample returns this node's current statistics in the order of observe.NodeSchema.
func (p *Process) Sample() []uint64 { return machineRow(p.Alarms.Status(), p.Clients.Count()) }

// machineRow returns the process's statistics in the order of observe.NodeSchema.
func machineRow(s alarm.Status, clients int) []uint64 {
	files, _ := process.OpenFiles()
	var switches, busy uint64
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err == nil {
		switches = uint64(usage.Nvcsw + usage.Nivcsw)
		busy = uint64(usage.Utime.Nano()+usage.Stime.Nano()) / uint64(time.Millisecond)
	}
	return []uint64{
		s.MemoryUsed, files, uint64(clients), uint64(runtime.NumGoroutine()), s.DiskFree,
		read("/gc/cycles/total:gc-cycles"), read("/gc/heap/frees:bytes"), switches, busy,
	}
}

// processors is the number of CPUs available to the process. It is read from GOMAXPROCS at startup, because later values can be too low:
// the server reduces GOMAXPROCS under light load.
var processors = runtime.GOMAXPROCS(0)

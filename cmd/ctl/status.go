package ctl

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

// overview holds the fields of /api/overview that the tool uses.
type overview struct {
	ClosedReason string `json:"closed_reason,omitempty"` // set on a standby or a fenced cluster

	Node           string            `json:"node"`
	ClusterName    string            `json:"cluster_name"`
	ClusterTags    map[string]string `json:"cluster_tags"`
	RabbitMQ       string            `json:"rabbitmq_version"`
	ProductName    string            `json:"product_name"`
	ProductVersion string            `json:"product_version"`
	Listeners      []listener        `json:"listeners"`
	Totals         struct {
		Connections int `json:"connections"`
		Queues      int `json:"queues"`
	} `json:"object_totals"`
}

func statusCommand() *command {
	unit := "gb"
	return &command{
		use: "status [--unit <unit>]", section: observability, tools: inBoth, format: "string",
		short: "Shows the node's status, including its version, alarms, memory, disk space and listeners",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&unit, "unit", unit, "unit for sizes: bytes, kb, kib, mb, mib, gb, gib, tb or tib")
		},
		run: func(c *call, _ []string) error {
			if err := checkUnit(unit); err != nil {
				return err
			}
			s, err := fetchStatus(c)
			if err != nil {
				return err
			}
			c.out.banner("Status of node %s ...", s.node.Name)
			if s.control != nil && !s.control.Ready && c.node.isStarting() {
				c.out.warn("the node is starting and waits for " + c.node.self.Waiting)
			}
			return c.out.print(s.text(unit), s.document())
		},
	}
}

// nodeStatus is the result of the status command.
type nodeStatus struct {
	overview
	node    nodeJSON
	alarms  []alarm
	vhosts  int
	memory  map[string]uint64
	control *control.Status // nil if the user is not an administrator
}

func fetchStatus(c *call) (*nodeStatus, error) {
	var s nodeStatus
	if err := c.node.Get(c.ctx, control.Path("overview"), &s.overview); err != nil {
		return nil, err
	}
	nodes, err := c.node.nodes()
	if err != nil {
		return nil, err
	}
	s.node = xslices.Find(nodes, func(n nodeJSON) bool { return n.Name == s.overview.Node })
	if s.node.OS == "" && c.node.IsLocal() {
		s.node.OS = runtime.GOOS
	}
	s.alarms = alarms(nodes)
	names, err := c.node.names("vhosts")
	if err != nil {
		return nil, err
	}
	s.vhosts = len(names)
	if s.memory, _, err = c.node.memory(s.node.Name); err != nil && !isNotFound(err) {
		return nil, err
	}
	s.control, err = c.node.ownStatus()
	return &s, err
}

// own filters the cluster's listeners down to those of the node that s describes.
func (s *nodeStatus) own() []listener {
	return xslices.Filter(s.overview.Listeners, func(l listener) bool { return l.Node == s.node.Name })
}

// text renders the status with rabbitmqctl's sections and labels.
func (s *nodeStatus) text(unit string) string {
	var b strings.Builder
	n := s.node
	fmt.Fprintf(&b, "Runtime\n\nOS PID: %s\nOS: %s\nUptime (seconds): %d\nIs under maintenance?: "+
		"%v\nProduct name: %s\nProduct version: %s\nRabbitMQ version: %s\nNode name: %s\n",
		n.OSPid, osName(n.OS), n.Uptime/1000, n.BeingDrained, s.ProductName, s.ProductVersion, s.RabbitMQ, n.Name)
	if s.control != nil {
		fmt.Fprintf(&b, "Cluster level: %d (this node supports up to %d)\n", s.control.Level, s.control.Known)
	}
	if s.ClosedReason != "" {
		fmt.Fprintf(&b, "Clients are refused: %s\n", escape(s.ClosedReason))
	}
	fmt.Fprintf(&b, "\nPlugins\n\nEnabled plugins:\n\n * %s\n", strings.Join(n.EnabledPlugins, "\n * "))
	fmt.Fprintf(&b, "\nData directory\n\nNode data directory: %s\n", n.DataDir)
	fmt.Fprintf(&b, "\nConfig files\n\n%s\n\nLog file(s)\n\n%s\n", orNone(prefixed(" * ", n.ConfigFiles)), orNone(prefixed(" * ", n.LogFiles)))
	fmt.Fprintf(&b, "\nAlarms\n\n%s\n", orNone(texts(s.alarms)))
	fmt.Fprintf(&b, "\nMemory\n\nTotal memory used: %s\nCalculation strategy: rss\nMemory high watermark setting: %s, computed to: %s\n",
		in(n.MemUsed, unit), watermarkText(n.MemWatermark), in(n.MemLimit, unit))
	for i, part := range shares(s.memory, n.MemUsed) {
		if i == 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "%s: %s (%s %%)\n", part.name, in(part.bytes, unit), decimal(part.percent, 2))
	}
	b.WriteString(n.MemoryBudget.text(unit))
	fmt.Fprintf(&b, "\nFile Descriptors\n\nTotal: %d, limit: %d\n", n.FDUsed, n.FDTotal)
	fmt.Fprintf(&b, "\nFree Disk Space\n\nLow free disk space watermark: %s\nFree disk space: %s\n", in(n.DiskFreeLimit, unit), in(n.DiskFree, unit))
	fmt.Fprintf(&b, "\nTotals\n\nConnection count: %d\nQueue count: %d\nVirtual host count: %d\n", s.Totals.Connections, s.Totals.Queues, s.vhosts)
	fmt.Fprintf(&b, "\nListeners\n\n%s\n", orNone(texts(s.own())))
	return b.String()
}

// document returns the status as a map with the same keys as rabbitmqctl's output. Erlang-specific keys are omitted.
func (s *nodeStatus) document() map[string]any {
	n := s.node
	memory := map[string]any{"total": map[string]any{"rss": n.MemUsed}, "strategy": "rss"}
	for name, bytes := range s.memory {
		memory[name] = bytes
	}
	d := map[string]any{
		"active_plugins": n.EnabledPlugins, "alarms": s.alarms, "data_directory": n.DataDir, "config_files": n.ConfigFiles, "log_files": n.LogFiles,
		"disk_free": n.DiskFree, "disk_free_limit": n.DiskFreeLimit,
		"file_descriptors":     map[string]any{"total_limit": n.FDTotal, "total_used": n.FDUsed},
		"is_under_maintenance": n.BeingDrained, "listeners": described(s.own()), "os": osName(n.OS), "pid": n.OSPid, "memory": memory,
		"product_name": s.ProductName, "product_version": s.ProductVersion, "rabbitmq_version": s.RabbitMQ,
		"totals":                         map[string]any{"virtual_host_count": s.vhosts, "connection_count": s.Totals.Connections, "queue_count": s.Totals.Queues},
		"uptime":                         n.Uptime / 1000,
		"vm_memory_calculation_strategy": "rss", "vm_memory_high_watermark_limit": n.MemLimit, "vm_memory_high_watermark_setting": n.MemWatermark,
	}
	if n.MemoryBudget != nil {
		d["memory_budget"] = n.MemoryBudget
	}
	if s.control != nil {
		d["level"], d["known_level"] = s.control.Level, s.control.Known
	}
	return d
}

// osName converts a GOOS value to the name that rabbitmqctl prints.
func osName(goos string) string {
	return cmp.Or(map[string]string{"linux": "Linux", "darwin": "macOS", "freebsd": "FreeBSD"}[goos], goos, "unknown")
}

// watermarkText formats the memory watermark. If the watermark is a fraction, it appends "of available memory".
func watermarkText(setting string) string {
	if strings.Contains(setting, ".") {
		return setting + " of available memory"
	}
	return setting
}

// prefixed returns the lines with a prefix, such as a bullet or an indent, before each.
func prefixed(prefix string, lines []string) []string {
	return xslices.Map(lines, func(line string) string { return prefix + line })
}

func orNone(lines []string) string {
	if len(lines) == 0 {
		return "(none)"
	}
	return strings.Join(lines, "\n")
}

package ctl

import (
	"math"
	"net/http"
	"strconv"
	"strings"
)

func nodeCommands() []*command {
	return []*command{
		clusterCommand(), statusCommand(), memoryCommand(),
		{
			use: "set_vm_memory_high_watermark <fraction> | absolute <value>", minArgs: 1, maxArgs: 2, section: configuration, tools: inCtl,
			short: "Sets the memory use at which publishers are blocked (until the node restarts)",
			run: func(c *call, args []string) error {
				value, err := watermark(args)
				if err != nil {
					return err
				}
				name, err := c.targetNodeName()
				if err != nil {
					return err
				}
				c.out.banner("Setting memory threshold on %s to %s ...", name, args[len(args)-1])
				return c.succeeded(sendAdminCommand(c, http.MethodPut, value, "limits", "memory"))
			},
		},
		{
			use: "set_disk_free_limit <disk_limit> | mem_relative <fraction>", minArgs: 1, maxArgs: 2, section: configuration, tools: inCtl,
			short: "Sets the free disk space below which publishers are blocked (until the node restarts)",
			run: func(c *call, args []string) error {
				value, err := diskFreeLimit(args)
				if err != nil {
					return err
				}
				name, err := c.targetNodeName()
				if err != nil {
					return err
				}
				if len(args) == 2 {
					c.out.banner("Setting disk free limit on %s to %s times the total RAM ...", name, args[1])
				} else {
					c.out.banner("Setting disk free limit on %s to %s bytes ...", name, args[0])
				}
				return c.succeeded(sendAdminCommand(c, http.MethodPut, value, "limits", "disk"))
			},
		},
	}
}

// alarm is a memory, disk or standby lag alarm on a node.
type alarm struct {
	Type     string `json:"type"`
	Resource string `json:"resource"`
	Node     string `json:"node"`
}

func (a alarm) String() string {
	switch a.Resource {
	case "disk":
		return "Free disk space alarm on node " + a.Node
	case "standby_lag":
		return "Standby lag alarm on node " + a.Node
	}
	return "Memory alarm on node " + a.Node
}

// nodeJSON holds the fields of /api/nodes that the tool uses.
type nodeJSON struct {
	Name           string     `json:"name"`
	Running        bool       `json:"running"`
	OS             string     `json:"os"` // a GOOS value; empty if the node runs Warren 0.1.0
	OSPid          string     `json:"os_pid"`
	Processors     int        `json:"processors"`
	Uptime         int64      `json:"uptime"`
	BeingDrained   bool       `json:"being_drained"`
	Version        string     `json:"version"`
	DataDir        string     `json:"data_dir"`
	ConfigFiles    []string   `json:"config_files"`
	LogFiles       []string   `json:"log_files"`
	FDUsed         uint64     `json:"fd_used"`
	FDTotal        uint64     `json:"fd_total"`
	MemUsed        uint64     `json:"mem_used"`
	MemLimit       uint64     `json:"mem_limit"`
	MemAlarm       bool       `json:"mem_alarm"`
	MemWatermark   string     `json:"mem_watermark"`
	DiskFree       uint64     `json:"disk_free"`
	DiskFreeLimit  uint64     `json:"disk_free_limit"`
	DiskFreeAlarm  bool       `json:"disk_free_alarm"`
	Listeners      []listener `json:"listeners"`
	EnabledPlugins []string   `json:"enabled_plugins"`

	MemoryBudget    *memoryBudget `json:"memory_budget"`
	StandbyLagAlarm bool          `json:"standby_lag_alarm,omitempty"`
}

// maintenance returns the maintenance status in rabbitmqctl's wording.
func (n *nodeJSON) maintenance() string {
	if n.BeingDrained {
		return "marked for maintenance"
	}
	return "not under maintenance"
}

// alarms returns the active alarms, in node order.
func alarms(nodes []nodeJSON) []alarm {
	list := []alarm{}
	for _, n := range nodes {
		if n.MemAlarm {
			list = append(list, alarm{"resource_limit", "memory", n.Name})
		}
		if n.DiskFreeAlarm {
			list = append(list, alarm{"resource_limit", "disk", n.Name})
		}
		if n.StandbyLagAlarm {
			list = append(list, alarm{"resource_limit", "standby_lag", n.Name})
		}
	}
	return list
}

// watermark parses the arguments of set_vm_memory_high_watermark and returns the threshold as a byte count or a fraction.
func watermark(args []string) (string, error) {
	if args[0] == "absolute" {
		if len(args) < 2 {
			return "", misuse("not enough arguments.")
		}
		n, ok := size(args[1])
		if !ok || n <= 1 {
			return "", badArgument("Bad argument: The threshold should be an integer, with a unit of k, kiB, kB, M, MiB, MB, G, GiB or GB if any.")
		}
		return strconv.FormatInt(n, 10), nil
	}
	f, err := strconv.ParseFloat(args[0], 64)
	switch {
	case len(args) > 1:
		return "", misuse("too many arguments.")
	case err != nil:
		return "", badArgument("Bad argument.")
	case f < 0 || f > 1:
		return "", badArgument("Bad argument: The threshold should be a fraction between 0.0 and 1.0")
	}
	return args[0], nil
}

// diskFreeLimit reads the arguments of set_disk_free_limit.
func diskFreeLimit(args []string) (string, error) {
	if args[0] == "mem_relative" {
		if len(args) < 2 {
			return "", misuse("not enough arguments.")
		}
		f, err := strconv.ParseFloat(args[1], 64)
		if err != nil || f < 0 {
			return "", badArgument("Bad argument.")
		}
		text := strconv.FormatFloat(f, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0" // without a decimal point, the node would read the ratio as a byte count
		}
		return text, nil
	}
	n, ok := size(args[0])
	switch {
	case len(args) > 1:
		return "", misuse("too many arguments.")
	case !ok:
		return "", badArgument("Bad argument.")
	}
	return strconv.FormatInt(n, 10), nil
}

// size parses a size in rabbitmqctl's units. Single-letter units are powers of two here, but not in configuration files.
func size(s string) (int64, bool) {
	digits := strings.TrimRightFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	n, err := strconv.ParseInt(digits, 10, 64)
	unit, ok := map[string]int64{
		"": 1, "k": 1 << 10, "kiB": 1 << 10, "M": 1 << 20, "MiB": 1 << 20, "G": 1 << 30, "GiB": 1 << 30,
		"kB": 1e3, "MB": 1e6, "GB": 1e9,
	}[s[len(digits):]]
	return n * unit, err == nil && ok && n >= 0 && n <= math.MaxInt64/unit
}

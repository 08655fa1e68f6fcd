package ctl

import (
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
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
				c.banner("Setting memory threshold on %s to %s ...", name, args[len(args)-1])
				return c.succeeded(c.sendAdminCommand(http.MethodPut, value, "limits", "memory"))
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
					c.banner("Setting disk free limit on %s to %s times the total RAM ...", name, args[1])
				} else {
					c.banner("Setting disk free limit on %s to %s bytes ...", name, args[0])
				}
				return c.succeeded(c.sendAdminCommand(http.MethodPut, value, "limits", "disk"))
			},
		},
	}
}

// alarm is a memory or disk alarm on a node.
type alarm struct {
	Type     string `json:"type"`
	Resource string `json:"resource"`
	Node     string `json:"node"`
}

func (a alarm) String() string {
	if a.Resource == "disk" {
		return "Free disk space alarm on node " + a.Node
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

	MemoryBudget *memoryBudget `json:"memory_budget"`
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
	}
	return list
}

func (c *call) nodes() (nodes []nodeJSON, err error) {
	err = c.node.Get(c.ctx, control.Path("nodes"), &nodes)
	return nodes, err
}

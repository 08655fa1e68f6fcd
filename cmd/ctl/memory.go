package ctl

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// memory returns the node's memory use by category and in total.
func (c *call) memory(node string) (parts map[string]uint64, total uint64, err error) {
	var response struct{ Memory json.RawMessage }
	if err := c.node.Get(c.ctx, control.Path("nodes", node, "memory"), &response); err != nil {
		return nil, 0, err
	}
	var values map[string]any
	if err := json.Unmarshal(response.Memory, &values); err != nil {
		return nil, 0, fmt.Errorf("cannot parse the memory breakdown of node %s: %w", node, err)
	}
	parts = make(map[string]uint64)
	for name, v := range values {
		switch v := v.(type) {
		case float64:
			parts[name] = uint64(v)
		case map[string]any: // the node reports one total per measurement method; use the largest total
			for _, n := range v {
				if n, ok := n.(float64); ok {
					total = max(total, uint64(n))
				}
			}
		}
	}
	return parts, total, nil
}

func memoryCommand() *command {
	unit := "gb"
	return &command{
		use: "memory_breakdown [--unit <unit>]", section: observability, tools: inDiagnostics, short: "Shows the node's memory use by category",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&unit, "unit", unit, "unit for sizes: bytes, kb, kib, mb, mib, gb, gib, tb or tib")
		},
		run: func(c *call, _ []string) error {
			if err := checkUnit(unit); err != nil {
				return err
			}
			name, err := c.nodeName()
			if err != nil {
				return err
			}
			c.banner("Reporting memory breakdown on node %s...", name)
			parts, total, err := c.memory(name)
			if err != nil {
				return err
			}
			var lines []string
			values := make(map[string]any)
			for _, s := range shares(parts, total) {
				lines = append(lines, fmt.Sprintf("%s: %s (%s%%)", s.name, in(s.bytes, unit), decimal(s.percent, 2)))
				values[s.name] = map[string]any{"bytes": s.bytes, "percentage": s.percent}
			}
			return c.printResult(strings.Join(lines, "\n"), values)
		},
	}
}

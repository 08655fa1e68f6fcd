package ctl

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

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
			name, err := c.announce("Reporting memory breakdown on node %s...")
			if err != nil {
				return err
			}
			parts, total, err := c.node.memory(name)
			if err != nil {
				return err
			}
			var lines []string
			values := make(map[string]any)
			for _, s := range shares(parts, total) {
				lines = append(lines, fmt.Sprintf("%s: %s (%s%%)", s.name, in(s.bytes, unit), decimal(s.percent, 2)))
				values[s.name] = map[string]any{"bytes": s.bytes, "percentage": s.percent}
			}
			return c.out.print(strings.Join(lines, "\n"), values)
		},
	}
}

// memoryBudget is the memory_budget field of a node in the HTTP API.
type memoryBudget struct {
	Limit uint64 `json:"limit"`
	Uses  []struct {
		Name     string `json:"name"`
		Bytes    int64  `json:"bytes"`
		Waiting  int    `json:"waiting"`
		Refusals uint64 `json:"refusals"`
	} `json:"uses"`
}

// text formats the memory budget as a section of the status output. It returns "" if the node reports no budget.
func (m *memoryBudget) text(unit string) string {
	if m == nil {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nMemory budget: %s\n\n", in(m.Limit, unit))
	for _, u := range m.Uses {
		fmt.Fprintf(&b, " * %s: %s", u.Name, in(uint64(max(u.Bytes, 0)), unit))
		if u.Waiting > 0 {
			fmt.Fprintf(&b, ", %d waiting", u.Waiting)
		}
		if u.Refusals > 0 {
			fmt.Fprintf(&b, ", %d refused since the node started", u.Refusals)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// byteUnits maps each value of --unit to its size in bytes.
var byteUnits = map[string]float64{
	"bytes": 1, "k": 1e3, "kb": 1e3, "kilobytes": 1e3, "ki": 1 << 10, "kib": 1 << 10, "m": 1e6, "mb": 1e6, "megabytes": 1e6, "mi": 1 << 20, "mib": 1 << 20,
	"g": 1e9, "gb": 1e9, "gigabytes": 1e9, "gi": 1 << 30, "gib": 1 << 30, "t": 1e12, "tb": 1e12, "terabytes": 1e12, "ti": 1 << 40, "tib": 1 << 40,
}

func checkUnit(unit string) error {
	if _, known := byteUnits[strings.ToLower(unit)]; !known {
		return misuse(fmt.Sprintf("unit '%s' is not supported. Please use one of: bytes, mb, mib, gb, gib, tb, tib", unit))
	}
	return nil
}

// in formats a byte count using the given unit, with up to four decimal places.
func in(n uint64, unit string) string {
	unit = strings.ToLower(unit)
	if unit == "bytes" {
		return strconv.FormatUint(n, 10) + " bytes"
	}
	return decimal(float64(n)/byteUnits[unit], 4) + " " + unit
}

// decimal rounds f, and keeps at least one decimal place.
func decimal(f float64, places int) string {
	scale := math.Pow10(places)
	text := strconv.FormatFloat(math.Round(f*scale)/scale, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

// share is the memory usage of one category in a memory breakdown.
type share struct {
	name    string
	bytes   uint64
	percent float64
}

// shares computes each memory category's percentage of total, and returns the categories with the largest first.
func shares(parts map[string]uint64, total uint64) []share {
	var list []share
	for name, bytes := range parts {
		s := share{name: name, bytes: bytes}
		if total > 0 {
			s.percent = math.Round(float64(bytes)*1e4/float64(total)) / 100
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b share) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.name, b.name))
	})
	return list
}

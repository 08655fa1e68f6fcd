// This test checks thousands of configurations, which takes too much CPU time for the first tier.

//go:build system

package config

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// Each subtest tries one unusual value on all settings, and keeps the value wherever Check accepts it. The node must then start.
func TestNodeStartsWithAnyValueThatPassesTheConfigCheck(t *testing.T) {
	for _, value := range []string{"", "0", "1", "65536", "2147483647", "9223372036854775807", "infinity", "1ns", "true", "none", "/a {b}/(", strings.Repeat("x", 300)} {
		t.Run(value[:min(len(value), 20)], func(t *testing.T) {
			t.Parallel()
			c := trial{maps.Clone(isolated), map[string]string{}}
			c.flags["data"], c.flags["log-dir"] = t.TempDir(), t.TempDir()
			for _, row := range New().table {
				values, name := c.flags, row.Flag
				if name == "" {
					values, name = c.lines, strings.ReplaceAll(row.Key(), "$", "1")
				}
				if _, fixed := isolated[name]; fixed || (row.Flag != "" && row.Value.Set(value) != nil) {
					continue
				}
				values[name] = value
				if _, err := c.check(); err != nil {
					delete(values, name)
				}
			}
			s, err := c.check()
			if err == nil {
				err = startAndStop(t.Context(), s)
			}
			if err != nil {
				t.Errorf("%v\nflags %v\nkeys %v", err, slices.Sorted(maps.Keys(c.flags)), slices.Sorted(maps.Keys(c.lines)))
			}
		})
	}
}

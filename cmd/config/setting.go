// Package config loads a node's settings. One table defines each setting: its key in warren.conf
// and rabbitmq.conf, its flag, its environment variable, its default and its description. The
// help topics and docs/reference/configuration.md are generated from that table.
//
// The order of precedence is: flags, WARREN_* variables, RABBITMQ_* variables, files (a later
// file overrides an earlier one), defaults. An invalid value is an error that names its source.
// A RabbitMQ key that has no effect in Warren only causes a warning.
package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
)

type table []*Setting

// reads reports whether a key sets one of the rows.
func (t table) reads(key string) bool {
	return slices.ContainsFunc(t, func(row *Setting) bool { return row.reads(key) })
}

func (s *Setting) reads(key string) bool {
	return slices.ContainsFunc(s.patterns(), func(p string) bool { return conf.Matches(p, key) })
}

// Setting describes one configuration option.
type Setting struct {
	// Keys lists space-separated key patterns, using RabbitMQ's names where they exist. The first key
	// that is set applies. If Keys is empty, the key is the flag name with "-" replaced by "_".
	Keys string
	Flag string // empty if the setting can be set only in files
	// OldFlag is a deprecated, undocumented flag name. It still works, as do the variable and the key derived from it.
	// Flag takes precedence.
	OldFlag string
	Default string
	Secret  bool // the value is never shown, and can be read from a file
	InFile  bool // the value is not secret, but can be read from a file
	Value   pflag.Value
	Meaning string
	// Read builds the value from the matching lines. If it is nil, the first line provides the value.
	Read func([]conf.Setting) string

	source    string // file and line, variable, flag, or "default"
	setAs     string // the key, variable or flag that set the value
	encrypted bool   // the value is encrypted in a file
}

// Key is the setting's name in configuration files.
func (s *Setting) Key() string { return s.documentedKeys()[0] }

func (s *Setting) documentedKeys() []string {
	if s.Keys == "" {
		return []string{keyOf(s.Flag)}
	}
	return strings.Fields(s.Keys)
}

// patterns returns all keys that set the value, including a deprecated one.
func (s *Setting) patterns() []string {
	if s.Keys == "" && s.OldFlag != "" {
		return []string{keyOf(s.Flag), keyOf(s.OldFlag)}
	}
	return s.documentedKeys()
}

// flags returns the setting's flag names, lowest precedence first.
func (s *Setting) flags() []string { return strings.Fields(s.OldFlag + " " + s.Flag) }

func keyOf(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

func (s *Setting) concealed() bool { return s.Secret || s.encrypted }

func (s *Setting) mayBeInFile() bool { return s.Secret || s.InFile }

// variableOf returns the environment variable that corresponds to a flag.
func variableOf(flag string) string { return "WARREN_" + strings.ToUpper(keyOf(flag)) }

// found returns the lines that match the setting, ordered by its keys and then by each line's last key segment.
func (s *Setting) found(settings []conf.Setting) (found []conf.Setting) {
	for _, key := range s.patterns() {
		var some []conf.Setting
		for _, line := range settings {
			if conf.Matches(key, line.Key) {
				some = append(some, line)
			}
		}
		slices.SortStableFunc(some, func(a, b conf.Setting) int { return inOrder(last(a.Key), last(b.Key)) })
		found = append(found, some...)
	}
	return found
}

// inOrder compares numbers numerically, so .2 comes before .10.
func inOrder(a, b string) int {
	x, errX := strconv.Atoi(a)
	y, errY := strconv.Atoi(b)
	if errX == nil && errY == nil {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a, b)
}

func last(key string) string {
	words := conf.Words(key)
	return words[len(words)-1]
}

// items joins the lines' values with commas. It returns "none" if any value is "none", as in "listeners.tcp = none".
func items(found []conf.Setting) string {
	var list []string
	for _, s := range found {
		if s.Value == "none" {
			return "none"
		}
		list = append(list, s.Value)
	}
	return strings.Join(list, ",")
}

// switched combines a list of names that are each enabled or disabled, as in "loopback_users.guest = false".
func switched(found []conf.Setting) string {
	var on []string
	for _, s := range found {
		if s.Value == "true" {
			on = append(on, last(s.Key))
		}
	}
	if len(on) == 0 {
		return "none"
	}
	return strings.Join(on, ",")
}

// Package config loads a node's settings. All settings are defined in one table. Each row gives a setting's key in warren.conf and
// rabbitmq.conf, its flag, its environment variable, its default and its description. The help topics and docs/reference/configuration.md
// are generated from that table.
//
// From highest to lowest, the order of precedence is: flags, WARREN_* variables, RABBITMQ_* variables, Erlang arguments, advanced.config,
// other files, defaults. A later file overrides an earlier file.
//
// An invalid value causes an error, which names the value's source. A RabbitMQ key that is not in the table causes a warning if it is
// harmless, and otherwise an error that the operator can waive (see fates.go). Package advanced turns Erlang terms into the same keys.
package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/xslices"
)

type table []*Setting

// reads reports whether any setting in t uses the given key.
func (t table) reads(key string) bool {
	return slices.ContainsFunc(t, func(row *Setting) bool { return row.reads(key) })
}

// readsBelow reports whether any setting in t uses a key that starts with the words of the given key.
func (t table) readsBelow(key string) bool {
	return slices.ContainsFunc(t, func(row *Setting) bool { return strings.Contains(" "+row.Keys, " "+key+".") })
}

func (s *Setting) reads(key string) bool {
	return slices.ContainsFunc(s.patterns(), func(p string) bool { return conf.Matches(p, key) })
}

// Setting describes one configuration option.
type Setting struct {
	// Keys is a space-separated list of key patterns, with RabbitMQ's names where possible. If several keys are set, the first in the list
	// wins. If Keys is empty, the key is the flag name with "-" replaced by "_".
	Keys string
	Flag string // flag name; empty for a file-only setting
	// OldFlag is a deprecated, undocumented flag name. The old flag still works, along with its environment variable and key. Flag takes
	// precedence.
	OldFlag string
	Default string
	Secret  bool // if set, the value is never shown and can be read from a file
	InFile  bool // if set, the value can be read from a file even though it is not secret
	Value   pflag.Value
	Meaning string
	// Read builds the value from the matching lines. If Read is nil, the first line provides the value.
	Read func([]conf.Setting) string

	source    string // source of the value: a file and line, a variable, a flag, or "default"
	setAs     string // the key, variable or flag that set the value
	encrypted bool   // whether the value was encrypted in a configuration file
}

// Key is the setting's name in configuration files.
func (s *Setting) Key() string { return s.documentedKeys()[0] }

func (s *Setting) documentedKeys() []string {
	if s.Keys == "" {
		return []string{keyOf(s.Flag)}
	}
	return strings.Fields(s.Keys)
}

// patterns returns all key patterns of the setting, including any deprecated key.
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

// found returns the lines that match the setting, in the order of s.Keys. Lines with the same pattern are sorted by their last key segment.
func (s *Setting) found(settings []conf.Setting) (found []conf.Setting) {
	for _, key := range s.patterns() {
		some := xslices.Filter(settings, func(line conf.Setting) bool { return conf.Matches(key, line.Key) })
		slices.SortStableFunc(some, func(a, b conf.Setting) int { return inOrder(last(a.Key), last(b.Key)) })
		found = append(found, some...)
	}
	return found
}

// inOrder compares two words of a key. Numbers are compared numerically, so .2 comes before .10.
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

// valueOf returns the first value whose key ends in the given word, or "".
func valueOf(found []conf.Setting, word string) string {
	return xslices.Find(found, func(s conf.Setting) bool { return last(s.Key) == word && s.Value != "" }).Value
}

// items joins the lines' values with commas. It returns "none" if any value is "none", as in "listeners.tcp = none".
func items(found []conf.Setting) string {
	list := xslices.Map(found, func(s conf.Setting) string { return s.Value })
	if slices.Contains(list, "none") {
		return "none"
	}
	return strings.Join(list, ",")
}

// switched reads lines such as "loopback_users.guest = true". It returns the enabled names joined with commas, or "none".
func switched(found []conf.Setting) string {
	var on []string
	for _, s := range found {
		if s.Value == "true" {
			on = append(on, last(s.Key))
		}
	}
	return cmp.Or(strings.Join(on, ","), "none")
}

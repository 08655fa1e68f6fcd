// Package config is what a node can be told, and where it is told: one table of settings,
// each with its key in warren.conf and rabbitmq.conf, its flag, its variable of the
// environment, its default and what it means.
//
// A flag wins over WARREN_*, that over RABBITMQ_*, that over the files, a later file over
// an earlier one, and any of them over the default. What is not right is an error that
// says where it stands; keys of RabbitMQ's that have no meaning here are only warned of.
package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
)

// table is all settings, or some.
type table []*Setting

// Setting is a row of the table.
type Setting struct {
	// Keys are patterns of keys, RabbitMQ's where it has one; the first that is set counts.
	// A setting without one has its flag's name, with _ for -.
	Keys    string
	Flag    string // "": it stands in files alone
	Default string
	Secret  bool // it is shown to nobody, and may come from a file
	InFile  bool // it may come from a file, too: one that lies beside a secret's
	Value   pflag.Value
	Meaning string
	// Read makes the value's text of what the files say; nil: it is that of the first key.
	Read func([]conf.Setting) string

	source    string // where its value comes from
	encrypted bool   // a file has it so
}

// Key is how the setting is called in files.
func (s *Setting) Key() string { return s.patterns()[0] }

func (s *Setting) patterns() []string {
	if s.Keys == "" {
		return []string{strings.ReplaceAll(s.Flag, "-", "_")}
	}
	return strings.Fields(s.Keys)
}

func (s *Setting) concealed() bool { return s.Secret || s.encrypted }

func (s *Setting) mayBeInFile() bool { return s.Secret || s.InFile }

// variable is the setting's in the environment.
func (s *Setting) variable() string {
	return "WARREN_" + strings.ToUpper(strings.ReplaceAll(s.Flag, "-", "_"))
}

// found are the lines that speak of the setting: in the order of its keys, then in that of
// the words that are the operator's.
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

// inOrder compares numbers as such: .2 comes before .10.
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

// items reads a list of values, or one word for all of it: listeners.tcp = none.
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

// switched reads a list of words, each of which is on or off: loopback_users.guest = false.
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

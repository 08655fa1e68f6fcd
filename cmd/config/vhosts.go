package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/xslices"
)

// vhosts returns the settings that define defaults for new virtual hosts. These settings are file-only, because each spans several keys.
func (s *Settings) vhosts() []Setting {
	v := &s.Node.NewVHosts
	return []Setting{
		{Keys: "default_limits.vhosts.$.pattern default_limits.vhosts.$.max_connections default_limits.vhosts.$.max_queues",
			Read: lines, Value: keyGroups(&v.Limits, limitsOf),
			Meaning: "Limits for new virtual hosts whose names match the pattern. The first matching entry applies."},
		{Keys: "default_policies.operator.$.vhost_pattern default_policies.operator.$.queue_pattern default_policies.operator.$.apply_to " +
			"default_policies.operator.$.expires default_policies.operator.$.message_ttl default_policies.operator.$.max_length " +
			"default_policies.operator.$.max_length_bytes default_policies.operator.$.delivery_limit", Read: lines, Value: keyGroups(&v.Policies, policyOf),
			Meaning: "Operator policies added to new virtual hosts whose names match vhost_pattern."},
		{Keys: "default_users.$.vhost_pattern default_users.$.password default_users.$.tags default_users.$.configure default_users.$.write default_users.$.read",
			Secret: true, Read: lines, Value: keyGroups(&v.Users, userOf),
			Meaning: "Users that get permissions in new virtual hosts whose names match vhost_pattern. A user that does not exist is created."},
	}
}

// lines formats several related keys and their values as one text in configuration file syntax.
func lines(found []conf.Setting) string {
	text := xslices.Map(found, func(s conf.Setting) string { return conf.Format(s.Key, s.Value) })
	return strings.Join(text, "\n")
}

// keyGroup holds the values of the keys that share a name, such as default_users.<name>.*.
type keyGroup struct {
	name   string
	values map[string]string // values indexed by the last word of their key
}

// keyGroups groups keys of the form <prefix>.<name>.<field> by name, and converts each group by calling read.
func keyGroups[T any](to *[]T, read func(keyGroup) (T, error)) *value[[]T] {
	return &value[[]T]{to: to, kind: "lines", parse: func(text string) (list []T, err error) {
		settings, err := conf.Parse("", []byte(text))
		if err != nil {
			return nil, err
		}
		var all []keyGroup
		at := make(map[string]int)
		for _, s := range settings {
			words := conf.Words(s.Key)
			name := words[len(words)-2]
			i, ok := at[name]
			if !ok {
				i = len(all)
				at[name], all = i, append(all, keyGroup{name, make(map[string]string)})
			}
			all[i].values[words[len(words)-1]] = s.Value
		}
		for _, t := range all {
			one, err := read(t)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", t.name, err)
			}
			list = append(list, one)
		}
		return list, nil
	}}
}

// pattern compiles the value of the group's key that ends in word as a regular expression. It returns nil if that key is not set.
func (t keyGroup) pattern(word string) (*pattern.Pattern, error) {
	text, ok := t.values[word]
	if !ok {
		return nil, nil
	}
	return pattern.Compile(text)
}

func (t keyGroup) or(word, otherwise string) string {
	if text, ok := t.values[word]; ok {
		return text
	}
	return otherwise
}

func limitsOf(t keyGroup) (l node.VHostLimits, err error) {
	if l.VHosts, err = t.pattern("pattern"); err != nil {
		return l, err
	}
	l.Limits = make(map[string]int64)
	for _, word := range []string{"max_connections", "max_queues"} {
		text, ok := t.values[word]
		if !ok {
			continue
		}
		if l.Limits[strings.ReplaceAll(word, "_", "-")], err = strconv.ParseInt(text, 10, 64); err != nil {
			return l, fmt.Errorf("%s: %q is not a number", word, text)
		}
	}
	return l, nil
}

func policyOf(t keyGroup) (p node.VHostPolicy, err error) {
	if p.VHosts, err = t.pattern("vhost_pattern"); err != nil {
		return p, err
	}
	p.Policy = policy.Policy{Name: t.name, Pattern: t.or("queue_pattern", ".*"),
		ApplyTo: policy.ApplyTo(t.or("apply_to", "all")), Definition: make(map[string]any)}
	for word, unit := range map[string]func(string) (int64, error){
		"expires": milliseconds, "message_ttl": milliseconds, "max_length": wholeNumber, "max_length_bytes": bytes, "delivery_limit": wholeNumber,
	} {
		text, ok := t.values[word]
		if !ok {
			continue
		}
		n, err := unit(text)
		if err != nil {
			return p, fmt.Errorf("%s: %w", word, err)
		}
		p.Policy.Definition[strings.ReplaceAll(word, "_", "-")] = n
	}
	if err := policy.Check(&p.Policy, true); err != nil {
		return p, errors.New(strings.Join(strings.Fields(err.Error()), " ")) // flatten the multi-line error
	}
	return p, nil
}

func milliseconds(text string) (int64, error) {
	var d time.Duration
	err := duration(&d, time.Millisecond).Set(text)
	return d.Milliseconds(), err
}

func wholeNumber(text string) (n int64, err error) {
	err = number(&n, 0).Set(text)
	return n, err
}

func bytes(text string) (n int64, err error) {
	err = binarySize(&n).Set(text)
	return n, err
}

func userOf(t keyGroup) (u node.VHostUser, err error) {
	u.VHosts, err = t.pattern("vhost_pattern")
	u.Permission = auth.Permission{User: t.name, Configure: t.or("configure", ".*"), Write: t.or("write", ".*"), Read: t.or("read", ".*")}
	u.Password, u.Tags = t.values["password"], split(t.values["tags"])
	return u, err
}

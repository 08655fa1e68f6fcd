package roles

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
)

// Checker finds out what a switchover would break.
type Checker struct {
	Health     func(context.Context) *health.Cluster
	NonDurable func(context.Context) NonDurable
	User       func(name string) (auth.User, bool)
	// DefaultPassword is the configured password of the default user. Hashes are salted, so only a known password can show that two match.
	DefaultPassword string
	// LostQueues returns the number of queues that have lost messages which a standby would keep. It may be nil.
	LostQueues func(context.Context) (int, error)
	// Nodes returns the cluster's size, or 0 if its level is too low to copy replica counts.
	Nodes func() int
	// QueuesAbove returns the quoted names of the queues with a higher replica count.
	QueuesAbove func(count int) []string
}

// NonDurable describes the queues that are not copied. It omits exclusive queues, which end with their connections anyway.
type NonDurable struct {
	Queues   int    `json:"queues"`
	Messages uint64 `json:"messages"`
	Partial  bool   `json:"partial"` // a node has not responded, so there can be more messages
	// VHost and Name identify the queue with the most messages.
	VHost string `json:"vhost"`
	Name  string `json:"name"`
}

// uncopied is the primary's description of the state that its standby lacks.
type uncopied struct {
	NonDurable NonDurable       `json:"non_durable"`
	Logins     map[string]login `json:"logins"` // of the pair's local users
	// LostQueues is the result of Checker.LostQueues, or -1 if that has failed.
	LostQueues int `json:"lost_queues,omitempty"`
	Nodes      int `json:"nodes,omitempty"` // see Checker.Nodes
}

// login reveals nothing new to the standby, because a round's definitions contain all password hashes.
type login struct {
	Hash      []byte   `json:"hash"`
	Algorithm string   `json:"algorithm"`
	Tags      []string `json:"tags"`
}

// describeUncopied runs on the primary.
func (c *Checker) describeUncopied(ctx context.Context, localUsers []string) *uncopied {
	u := &uncopied{NonDurable: c.NonDurable(ctx), Logins: make(map[string]login), Nodes: c.Nodes()}
	if c.LostQueues != nil {
		var err error
		if u.LostQueues, err = c.LostQueues(ctx); err != nil {
			u.LostQueues = -1
		}
	}
	for _, name := range localUsers {
		if user, exists := c.User(name); exists {
			u.Logins[name] = login{user.PasswordHash, user.HashingAlgorithm, user.Tags}
		}
	}
	return u
}

func check(subject, result, format string, args ...any) standby.Check {
	return standby.Check{Subject: subject, Result: result, Text: standby.Printable(fmt.Sprintf(format, args...))}
}

// checkHealth runs on the standby. It fails for the problems that would block publishers or consumers although copying works.
func (c *Checker) checkHealth(ctx context.Context) (checks []standby.Check) {
	cluster := c.Health(ctx)
	for _, p := range cluster.Problems {
		switch p.Kind {
		case health.StandbyNotFollowing: // a switchover checks the link and the lag itself
		case health.ResourceAlarm, health.MessagesUnavailable, health.EntriesUnavailable:
			checks = append(checks, check(standby.SubjectHealth, standby.CheckFailed, "%s", p.Summary))
		default:
			checks = append(checks, check(standby.SubjectHealth, standby.CheckWarning, "%s", p.Summary))
		}
	}
	for _, text := range cluster.Unknowns {
		checks = append(checks, check(standby.SubjectHealth, standby.CheckUnknown, "%s", text))
	}
	if len(checks) == 0 {
		checks = append(checks, check(standby.SubjectHealth, standby.CheckOK, "The standby's nodes report no problem"))
	}
	return checks
}

// checkUncopied runs on the standby. The description is nil if the primary runs release 0.4.0.
func (c *Checker) checkUncopied(primary *uncopied, localUsers []string) []standby.Check {
	if primary == nil {
		const reason = "The primary runs an older release, so it is unknown whether "
		return []standby.Check{
			check(standby.SubjectMessages, standby.CheckUnknown, reason+"it has non-durable queues, which a switchover deletes"),
			check(standby.SubjectLogins, standby.CheckUnknown, reason+"the local users %q have the same passwords and tags there", localUsers),
		}
	}
	var logins []standby.Check
	for _, name := range localUsers {
		if theirs, exists := primary.Logins[name]; exists {
			logins = append(logins, c.checkLogin(name, theirs)...)
		}
	}
	if len(logins) == 0 {
		logins = append(logins, check(standby.SubjectLogins, standby.CheckOK, "The primary's users keep their passwords and tags"))
	}
	checks := []standby.Check{primary.NonDurable.check()}
	if n := primary.LostQueues; n < 0 {
		checks = append(checks, check(standby.SubjectMessages, standby.CheckUnknown, "A queue group of the primary has not said whether it has lost messages"))
	} else if n > 0 {
		checks = append(checks, check(standby.SubjectMessages, standby.CheckWarning, "The primary has lost messages of %d queue(s). "+
			"Those that the standby has kept return with the switchover, and the old primary then needs follow --overwrite", n))
	}
	return slices.Concat(checks, logins, c.checkReplicas(c.Nodes(), primary.Nodes))
}

// checkReplicas warns of the queues that have fewer replicas on a standby with the given number of nodes. It runs on either cluster.
func (c *Checker) checkReplicas(nodes, primaryNodes int) []standby.Check {
	const named = 5
	if min(nodes, primaryNodes) == 0 {
		return []standby.Check{check(standby.SubjectReplicas, standby.CheckUnknown, "Below cluster level 7, queues get the replica counts "+
			"of their arguments and policies, even if an operator has changed them")}
	}
	if short := c.QueuesAbove(nodes); len(short) > 0 && primaryNodes > nodes {
		return []standby.Check{check(standby.SubjectReplicas, standby.CheckWarning, "The standby has only %d node(s), so %d queue(s) have "+
			"fewer replicas until you add nodes. These queues include %.2000s", nodes, len(short), strings.Join(short[:min(len(short), named)], ", "))}
	}
	return nil
}

func (n *NonDurable) check() standby.Check {
	if n.Queues == 0 {
		return check(standby.SubjectMessages, standby.CheckOK, "All queues are copied, except exclusive ones")
	}
	messages := fmt.Sprint(n.Messages)
	if n.Partial {
		messages = "an unknown number of"
	}
	return check(standby.SubjectMessages, standby.CheckWarning, "A switchover deletes %d non-durable queue(s) with %s message(s), "+
		"such as %q in virtual host %q, because they are not copied", n.Queues, messages, n.Name, n.VHost)
}

// checkLogin compares a local user with the primary's user of that name. Permissions need no check, because they are copied.
func (c *Checker) checkLogin(name string, theirs login) (checks []standby.Check) {
	note := func(result, text string) {
		checks = append(checks, check(standby.SubjectLogins, result, "The user %q is not copied, and %s", name, text))
	}
	own, exists := c.User(name)
	if !exists {
		note(standby.CheckWarning, "exists only on the primary; create it on the standby with add_user")
		return checks
	}
	primary := auth.User{PasswordHash: theirs.Hash, HashingAlgorithm: theirs.Algorithm}
	switch isDefault := own.CheckPassword(c.DefaultPassword); {
	case bytes.Equal(own.PasswordHash, theirs.Hash) && own.HashingAlgorithm == theirs.Algorithm:
	case isDefault != primary.CheckPassword(c.DefaultPassword):
		note(standby.CheckWarning, "has another password on the standby; run change_password there")
	case !isDefault:
		note(standby.CheckUnknown, "its salted password hashes cannot be compared; test its password on the standby with authenticate_user")
	}
	if !slices.Equal(slices.Sorted(slices.Values(own.Tags)), slices.Sorted(slices.Values(theirs.Tags))) {
		note(standby.CheckWarning, "has other tags on the standby; run set_user_tags there")
	}
	return checks
}

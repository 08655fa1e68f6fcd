package scenarios

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// access lists a user's permissions: any of "configure", "write" and "read". They apply to all resources.
type access []string

// everyTag covers compatibility rows K10 and K13: every operation with every combination of user tag and permissions. Only the
// "impersonator" tag affects AMQP. The other tags control access to the HTTP API.
func everyTag() (list []Scenario) {
	for mask := range 1 << 3 {
		var granted access
		for i, one := range []string{"configure", "write", "read"} {
			if mask>>i&1 == 1 {
				granted = append(granted, one)
			}
		}
		list = append(list, Scenario{
			Name: "K10,K13/every method and tag, with permission for " + cmp.Or(strings.Join(granted, " and "), "nothing"),
			Run:  granted.tryAll, Upgrade: granted.upgrade, Source: accessSource, Limit: 2 * time.Minute,
		})
	}
	return list
}

// tags returns the user tags to test. The first entry means no tag.
func tags() []string {
	return []string{"none", "management", "policymaker", "monitoring", "administrator", "impersonator"}
}

// to returns the user's permission regexp for one kind of access: "configure", "write" or "read".
func (a access) to(one string) string {
	if slices.Contains(a, one) {
		return ".*"
	}
	return ""
}

// numbered matches the placeholders for generated names, such as <1>. They differ by user, so they are masked before comparing responses.
var numbered = regexp.MustCompile(`<\d+>`)

// tryAll tries every operation as every user. It records one line per operation and distinct response.
func (a access) tryAll(s *S) {
	guest, n := s.Connect().Channel(), newThings(s)
	var users []*Conn
	s.Silently(func() {
		for _, tag := range tags() {
			user := s.User("u-"+tag, strings.TrimPrefix(tag, "none"), a.to("configure"), a.to("write"), a.to("read"))
			users = append(users, s.Connect(As(user, "secret")))
		}
	})
	for _, op := range slices.Concat(operations(), free()) {
		if op.do == nil {
			continue
		}
		var answers []string
		answered := make(map[string][]string) // user tags, grouped by the response received
		changed := true
		for i, tag := range tags() {
			if changed {
				s.Silently(func() { op.prepare(guest, n) })
			}
			var answer string
			answer, changed = op.try(s, users[i], n)
			answer = numbered.ReplaceAllString(strings.ReplaceAll(answer, "u-"+tag, "u"), "<n>")
			if answered[answer] == nil {
				answers = append(answers, answer)
			}
			answered[answer] = append(answered[answer], tag)
		}
		if op.makes != "" { // delete the resource that the operation created, because it would affect the next operation
			s.Silently(func() { op.prepare(guest, n) })
		}
		for _, answer := range answers {
			who := "all"
			if len(answers) > 1 {
				who = strings.Join(answered[answer], ", ")
			}
			s.Record("%s by %s: %s", op.what, who, answer)
		}
	}
}

// upgrade rewrites a RabbitMQ 3.10 transcript line to its 4.x form.
func (a access) upgrade(line string) string {
	tried, answer, _ := strings.Cut(line, ": ")
	what, _, _ := strings.Cut(tried, " by ")
	for _, op := range operations() {
		if op.what == what {
			return tried + ": " + op.upgraded(answer, func(r right) bool {
				return slices.Contains(a, r.access) || (op.any && len(a) > 0) || r.on == "k" // "k" is the topic routing key, which these users may always use
			})
		}
	}
	return line
}

// free lists the AMQP methods that need no permission, and gives the reason for each. An entry has no `do` function if every connection
// already exercises the method.
func free() []operation {
	const (
		itself = "it is about the connection or the channel itself"
		held   = "it is about what the client was given: permission was asked for then"
		inside = "what is done in it asks by itself"
	)
	do := func(methods ...wire.Method) func(*Channel, things) Item {
		return func(ch *Channel, _ things) (last Item) {
			for _, m := range methods {
				last = ch.Do(m)
			}
			return last
		}
	}
	return []operation{
		{what: "connection.start-ok", free: "it says who the client is"},
		{what: "connection.secure-ok", free: "it says who the client is"},
		{what: "connection.tune-ok", free: itself},
		{what: "connection.open", free: "it asks whether the user has any permissions in the virtual host, even to nothing"},
		{what: "connection.close", free: itself},
		{what: "connection.update-secret", free: "it says who the client is"},
		{what: "channel.open", free: itself},
		{what: "channel.flow", free: itself, do: do(&wire.ChannelFlow{Active: true})},
		{what: "channel.close", free: itself},
		{what: "access.request", free: "it is of old, and its answer means nothing", do: do(&wire.AccessRequest{Realm: "/data", Active: true, Read: true, Write: true})},
		{what: "basic.qos", free: itself, do: do(&wire.BasicQos{PrefetchCount: 1})},
		{what: "basic.cancel", free: held, do: do(&wire.BasicCancel{ConsumerTag: "tag"})},
		{what: "basic.ack", free: held, do: do(&wire.BasicAck{DeliveryTag: 1})},
		{what: "basic.reject", free: held, do: do(&wire.BasicReject{DeliveryTag: 1})},
		{what: "basic.nack", free: held, do: do(&wire.BasicNack{DeliveryTag: 1})},
		{what: "basic.recover", free: held, do: do(&wire.BasicRecover{Requeue: true})},
		{what: "basic.recover-async", free: held, do: func(ch *Channel, _ things) Item {
			ch.Send(&wire.BasicRecoverAsync{Requeue: true})
			return ch.Do(&wire.ChannelFlow{Active: true}) // round trip, because the preceding method has no response
		}},
		{what: "tx.select", free: inside, do: do(&wire.TxSelect{})},
		{what: "tx.commit", free: inside, do: do(&wire.TxSelect{}, &wire.TxCommit{})},
		{what: "tx.rollback", free: inside, do: do(&wire.TxSelect{}, &wire.TxRollback{})},
		{what: "confirm.select", free: itself, do: do(&wire.ConfirmSelect{})},
	}
}

// Permissions describes the permissions required for an AMQP method. It covers all client-to-server methods.
func Permissions(method string) (needs string, known bool) {
	for _, op := range slices.Concat(operations(), free()) {
		if op.what != method {
			continue
		}
		of := map[string]string{"q": "queue", "x": "exchange"}
		if slices.ContainsFunc(op.needs, func(r right) bool { return r.on == "y" }) {
			of = map[string]string{"x": "source", "y": "destination"}
		}
		var all []string
		for _, r := range op.needs {
			all = append(all, r.access+" "+of[r.on])
		}
		return cmp.Or(strings.Join(all, ", "), "–"), true
	}
	return "", false
}

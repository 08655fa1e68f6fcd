package scenarios

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// right is one permission on a resource. The resource is a fixed name or a placeholder: q for a queue, x and y for exchanges, t for a topic
// exchange, and k for a routing key on t.
type right struct{ access, on string }

func (r right) String() string { return r.access + " " + r.on }

// operation is a client action and its required permissions. The permissions are listed in the order in which RabbitMQ checks them, because
// the error names the first one that is missing.
type operation struct {
	rows, what string
	needs      []right                     // the topic permission comes last
	any        bool                        // any one permission on the resource is enough
	makes      string                      // the resource that the operation creates
	free       string                      // why no permission is needed
	do         func(*Channel, things) Item // runs the operation and must record the broker's response last
}

// things maps resource placeholders to their names in this run.
type things map[string]string

// authorization covers compatibility row K11. It tries every operation with every combination of permissions on its
// resources, and with no permissions.
func authorization() (list []Scenario) {
	for _, op := range operations() {
		list = append(list, Scenario{
			Name: op.rows + "/" + op.what + " with every combination of rights", Run: op.tryAll, Upgrade: op.upgrade, Source: accessSource, Limit: 2 * time.Minute,
		})
	}
	return list
}

func operations() []operation {
	method := func(m func(things) wire.Method) func(*Channel, things) Item {
		return func(ch *Channel, n things) Item { return ch.Do(m(n)) }
	}
	publish := func(exchange, key string, p P) func(*Channel, things) Item {
		return func(ch *Channel, n things) Item {
			ch.Confirm()
			ch.Publish(n[exchange], key, p, "hello")
			return ch.Expect()
		}
	}
	bindQueue := func(from string) func(*Channel, things) Item {
		return func(ch *Channel, n things) Item { return ch.Bind(n["q"], n[from], "k", nil) }
	}
	return []operation{
		{rows: "K11,D1", what: "exchange.declare", needs: []right{{"configure", "x"}}, makes: "x", do: method(func(n things) wire.Method {
			return &wire.ExchangeDeclare{Exchange: n["x"], Type: "direct", Durable: true}
		})},
		{rows: "K11,D9", what: "exchange.declare of one with an alternate", needs: []right{{"configure", "x"}, {"read", "x"}, {"write", "y"}}, makes: "x", do: method(func(n things) wire.Method {
			return &wire.ExchangeDeclare{Exchange: n["x"], Type: "direct", Durable: true, Arguments: T{"alternate-exchange": n["y"]}}
		})},
		{rows: "K11,D5", what: "passive exchange.declare", needs: []right{{"configure", "x"}}, any: true, do: method(func(n things) wire.Method {
			return &wire.ExchangeDeclare{Exchange: n["x"], Passive: true}
		})},
		{rows: "K11,D3", what: "exchange.declare of the default exchange", needs: []right{{"configure", "amq.default"}}, do: method(func(things) wire.Method {
			return &wire.ExchangeDeclare{Type: "direct", Durable: true}
		})},
		{rows: "K11,D10", what: "exchange.delete", needs: []right{{"configure", "x"}}, do: method(func(n things) wire.Method {
			return &wire.ExchangeDelete{Exchange: n["x"]}
		})},
		{rows: "K11,D11", what: "exchange.bind", needs: []right{{"write", "y"}, {"read", "x"}}, do: method(func(n things) wire.Method {
			return &wire.ExchangeBind{Destination: n["y"], Source: n["x"], RoutingKey: "k"}
		})},
		{rows: "K11,D11", what: "exchange.unbind", needs: []right{{"write", "y"}, {"read", "x"}}, do: method(func(n things) wire.Method {
			return &wire.ExchangeUnbind{Destination: n["y"], Source: n["x"], RoutingKey: "k"}
		})},
		{rows: "K11,E1", what: "queue.declare", needs: []right{{"configure", "q"}}, makes: "q", do: method(func(n things) wire.Method {
			return &wire.QueueDeclare{Queue: n["q"], Durable: true}
		})},
		{rows: "K11,E20", what: "queue.declare of one with a dead-letter exchange", needs: []right{{"configure", "q"}, {"read", "q"}, {"write", "y"}}, makes: "q", do: method(func(n things) wire.Method {
			return &wire.QueueDeclare{Queue: n["q"], Durable: true, Arguments: T{"x-dead-letter-exchange": n["y"]}}
		})},
		{rows: "K11,E20", what: "queue.declare of one that dead-letters to queues", needs: []right{{"configure", "q"}, {"read", "q"}, {"write", "amq.default"}}, makes: "q", do: method(func(n things) wire.Method {
			return &wire.QueueDeclare{Queue: n["q"], Durable: true, Arguments: T{"x-dead-letter-exchange": ""}}
		})},
		{rows: "K11,E7", what: "queue.declare of one that the server names", needs: []right{{"configure", "amq.gen-"}}, do: method(func(things) wire.Method {
			return &wire.QueueDeclare{Exclusive: true}
		})},
		{rows: "K11,E10", what: "passive queue.declare", needs: []right{{"configure", "q"}}, any: true, do: method(func(n things) wire.Method {
			return &wire.QueueDeclare{Queue: n["q"], Passive: true}
		})},
		{rows: "K11,F1", what: "queue.bind", needs: []right{{"write", "q"}, {"read", "x"}}, do: bindQueue("x")},
		{rows: "K11,K12", what: "queue.bind to a topic", needs: []right{{"write", "q"}, {"read", "t"}, {"read", "k"}}, do: bindQueue("t")},
		{rows: "K11,D3", what: "queue.bind to the default exchange", needs: []right{{"write", "q"}}, do: bindQueue("")},
		{rows: "K11,F2", what: "queue.unbind", needs: []right{{"write", "q"}, {"read", "x"}}, do: method(func(n things) wire.Method {
			return &wire.QueueUnbind{Queue: n["q"], Exchange: n["x"], RoutingKey: "k"}
		})},
		{rows: "K11,F5", what: "queue.purge", needs: []right{{"read", "q"}}, do: method(func(n things) wire.Method { return &wire.QueuePurge{Queue: n["q"]} })},
		{rows: "K11,F6", what: "queue.delete", needs: []right{{"configure", "q"}}, do: method(func(n things) wire.Method { return &wire.QueueDelete{Queue: n["q"]} })},
		{rows: "K11,H16", what: "basic.get", needs: []right{{"read", "q"}}, do: method(func(n things) wire.Method { return &wire.BasicGet{Queue: n["q"]} })},
		{rows: "K11,H1", what: "basic.consume", needs: []right{{"read", "q"}}, do: method(func(n things) wire.Method {
			return &wire.BasicConsume{Queue: n["q"], ConsumerTag: "tag"}
		})},
		{rows: "K11,G1", what: "basic.publish", needs: []right{{"write", "x"}}, do: publish("x", "k", P{})},
		{rows: "K11,D3", what: "basic.publish to the default exchange", needs: []right{{"write", "amq.default"}}, do: publish("", "k", P{})},
		{rows: "K11,K12", what: "basic.publish to a topic", needs: []right{{"write", "t"}, {"write", "k"}}, do: publish("t", "k", P{})},
		{rows: "K11,G8", what: "basic.publish in another's name", needs: []right{{"write", "x"}}, do: publish("x", "k", P{UserID: "guest"})},
	}
}

// rights returns the permissions whose combinations the test tries. These are normally all permissions on the operation's resources. With
// more than two resources there would be too many combinations, so rights returns only the required permissions. Simpler operations cover
// the permissions that are not required.
func (op *operation) rights() (all []right) {
	var on []string
	for _, r := range op.needs {
		if !slices.Contains(on, r.on) {
			on = append(on, r.on)
		}
	}
	if len(on) > 2 {
		return op.needs
	}
	for _, on := range on {
		for _, access := range []string{"configure", "write", "read"} {
			if on != "k" || access != "configure" { // topics have no configure permission
				all = append(all, right{access, on})
			}
		}
	}
	return all
}

// tryAll runs the operation with every combination of permissions, and records each response as one transcript line.
func (op *operation) tryAll(s *S) {
	guest, user, n := s.Connect().Channel(), "", newThings(s)
	s.Silently(func() { user = s.User("u", "", "", "", "") })
	c := s.Connect(As(user, "secret"))
	try := func(may string) {
		s.Silently(func() { op.prepare(guest, n) })
		answer, _ := op.try(s, c, n)
		s.Record("may %s: %s", may, answer)
	}
	all := op.rights()
	for mask := range 1 << len(all) {
		var granted []right
		var told []string
		for i, r := range all {
			if mask>>i&1 == 1 {
				granted, told = append(granted, r), append(told, r.String())
			}
		}
		grant(s, user, granted, n)
		if op.needs[len(op.needs)-1].on == "k" {
			grantTopic(s, user, granted, n)
		}
		try(cmp.Or(strings.Join(told, ", "), "nothing"))
	}
	s.Silently(func() { s.HTTP("DELETE", "/api/permissions/%2F/"+user, nil) })
	try("not be in the virtual host")
}

func newThings(s *S) things {
	n := things{}
	for _, what := range []string{"q", "x", "y", "t"} {
		n[what] = s.Name(what)
	}
	return n
}

// try runs the operation and returns the response and whether it succeeded.
func (op *operation) try(s *S, c *Conn, n things) (answer string, done bool) {
	var ch *Channel
	s.Silently(func() { ch = c.Channel() })
	told := s.Silently(func() { done = op.do(ch, n).Code() == 0 })
	if done {
		s.Silently(func() { ch.Close() })
	}
	_, answer, _ = strings.Cut(told[len(told)-1], " < ")
	return answer, done
}

// prepare declares the queues and exchanges that the operation needs, and deletes the one that the operation itself creates, if any.
func (op *operation) prepare(guest *Channel, n things) {
	for _, r := range op.needs {
		switch {
		case n[r.on] == "": // nothing to declare
		case r.on == op.makes && r.on == "q":
			guest.Do(&wire.QueueDelete{Queue: n["q"]})
		case r.on == op.makes:
			guest.Do(&wire.ExchangeDelete{Exchange: n[r.on]})
		case r.on == "q":
			guest.Do(&wire.QueueDeclare{Queue: n["q"], Durable: true})
		case r.on == "t":
			guest.Do(&wire.ExchangeDeclare{Exchange: n["t"], Type: "topic", Durable: true})
		default:
			guest.Do(&wire.ExchangeDeclare{Exchange: n[r.on], Type: "direct", Durable: true})
		}
	}
}

// grant gives a user exactly these permissions.
func grant(s *S, user string, rights []right, n things) {
	names := map[string][]string{}
	for _, r := range rights {
		names[r.access] = append(names[r.access], regexp.QuoteMeta(cmp.Or(n[r.on], r.on)))
	}
	expression := func(access string) string {
		if len(names[access]) == 0 {
			return ""
		}
		return "^(" + strings.Join(names[access], "|") + ")"
	}
	s.Permit(user, "/", expression("configure"), expression("write"), expression("read"))
}

// grantTopic sets the user's topic permissions. It uses only the elements of rights whose resource is a routing key.
func grantTopic(s *S, user string, rights []right, n things) {
	allowed := T{"exchange": n["t"], "write": "", "read": ""}
	for _, r := range rights {
		if r.on == "k" {
			allowed[r.access] = "^k$"
		}
	}
	s.Silently(func() { s.HTTP("PUT", "/api/topic-permissions/%2F/"+user, allowed) })
}

// upgrade rewrites a RabbitMQ 3.10 transcript line to its 4.x form.
func (op *operation) upgrade(line string) string {
	may, answer, tried := strings.Cut(line, ": ")
	if !tried {
		return line
	}
	return may + ": " + op.upgraded(answer, func(r right) bool {
		return strings.Contains(may, r.String()) || (op.any && strings.Contains(may, " "+r.on))
	})
}

// upgraded rewrites a RabbitMQ 3.10 response to its 4.x form. RabbitMQ 4.x names the missing permission. It also rejects a passive declare
// if the user has no permission on the resource.
func (op *operation) upgraded(answer string, has func(right) bool) string {
	i := slices.IndexFunc(op.needs, func(r right) bool { return !has(r) })
	if i < 0 {
		return answer
	}
	need := op.needs[i]
	if op.any {
		kind, _, _ := strings.Cut(answer, ".declare-ok")
		return fmt.Sprintf("channel.close 403 \"ACCESS_REFUSED - %v access to %s '%s' in vhost '/' refused for user 'u'\" (%d,10)",
			need.access, kind, need.on, map[string]uint16{"exchange": wire.ClassExchange, "queue": wire.ClassQueue}[kind])
	}
	return strings.Replace(answer, "ACCESS_REFUSED - access to ", "ACCESS_REFUSED - "+need.access+" access to ", 1)
}

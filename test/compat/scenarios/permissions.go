package scenarios

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// permissions covers compatibility rows K10 to K14: permissions and access errors.
func permissions() []Scenario {
	all := slices.Concat(passiveDeclares(), topicPermissions(), aboutUsers())
	for i := range all {
		sc := &all[i]
		if sc.Upgrade == nil {
			sc.Upgrade = accesses
		}
		if sc.Source == "" {
			sc.Source = accessSource
		}
	}
	return all
}

// aboutUsers covers users and their permissions.
func aboutUsers() []Scenario {
	return slices.Concat(permissionsOfUsers(), neededPermissions(), changedUsers())
}

// permissionsOfUsers covers compatibility row K10: user permissions.
func permissionsOfUsers() []Scenario {
	return []Scenario{
		{Name: "K10/an expression is found anywhere in a name", Run: func(s *S) {
			mine, his := s.Name("team-queue"), s.Name("other")
			u := s.User("u", "", "team", "", "")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Do(&wire.QueueDeclare{Queue: mine, Durable: true})
			ch.Do(&wire.QueueDeclare{Queue: his, Durable: true})
		}},
		{Name: "K10/an anchored expression", Run: func(s *S) {
			u := s.User("u", "", "^mine-.*", ".*", ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Do(&wire.QueueDeclare{Queue: s.Name("mine-1"), Durable: true})
			ch.Do(&wire.QueueDeclare{Queue: s.Name("not-mine-1"), Durable: true})
		}},
		{Name: "K10/an expression with alternatives", Run: func(s *S) {
			u := s.User("u", "", "^(a|b)-", ".*", ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Do(&wire.QueueDeclare{Queue: s.Name("a-q"), Durable: true})
			ch.Do(&wire.QueueDeclare{Queue: s.Name("b-q"), Durable: true})
			ch.Do(&wire.QueueDeclare{Queue: s.Name("c-q"), Durable: true})
		}},
		{Name: "K10/an empty expression is nothing", Run: func(s *S) {
			u := s.User("u", "", "", "", "")
			s.Connect(As(u, "secret")).Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Durable: true})
		}},
		{Name: "K10,E7/a queue that the server names needs its name's permission", Run: func(s *S) {
			u := s.User("u", "", `^amq\.gen`, ".*", ".*")
			c := s.Connect(As(u, "secret"))
			c.Channel().Do(&wire.QueueDeclare{Exclusive: true})
			c.Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Exclusive: true})
		}},
		{Name: "K10/refused access closes one channel of many", Run: func(s *S) {
			u := s.User("u", "", "^may", ".*", ".*")
			c := s.Connect(As(u, "secret"))
			a, b := c.Channel(), c.Channel()
			a.Do(&wire.QueueDeclare{Queue: s.Name("no"), Durable: true})
			b.Do(&wire.QueueDeclare{Queue: s.Name("may"), Durable: true})
		}},
		{Name: "K10,D3/the default exchange is amq.default", Run: func(s *S) {
			q := s.Connect().Channel().Queue("q", nil)
			u := s.User("u", "", "", `^amq\.default$`, "")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish("", q, P{}, "hello")
			ch.Confirms(1)
			ch.Publish("amq.fanout", q, P{}, "hello")
			ch.Expect()
		}},
		{Name: "K10,G1/permission comes before existence", Run: func(s *S) {
			u := s.User("u", "", "^may", "^may", "^may")
			c := s.Connect(As(u, "secret"))
			for _, q := range []string{s.Name("no"), s.Name("may")} {
				ch := c.Channel()
				ch.Publish(q, "", P{}, "hello")
				ch.Expect()
				ch = c.Channel()
				ch.Get(q)
				c.Channel().Consume(q, "tag", nil)
				c.Channel().Do(&wire.QueuePurge{Queue: q})
				c.Channel().Do(&wire.QueueDelete{Queue: q})
				c.Channel().Do(&wire.QueueBind{Queue: q, Exchange: q})
				c.Channel().Do(&wire.ExchangeDelete{Exchange: q})
			}
		}},
		{Name: "K10,B15/no permissions in the virtual host", Run: func(s *S) {
			v := s.VHost("v")
			u := s.User("u", "", ".*", ".*", ".*")
			s.Connect(As(u, "secret"), VHost(v))
		}},
		{Name: "K10/permissions are of one virtual host", Run: func(s *S) {
			v := s.VHost("v")
			u := s.User("u", "", ".*", ".*", ".*")
			s.Permit(u, v, "", "", "")
			s.Connect(As(u, "secret"), VHost(v)).Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Durable: true})
		}},
		{Name: "K10,B15/an administrator without permissions", Run: func(s *S) {
			v := s.VHost("v")
			u := s.User("u", "administrator", ".*", ".*", ".*")
			s.Connect(As(u, "secret"), VHost(v))
		}},
		{Name: "K10/an expression that is none", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			status(s, "PUT", "/api/permissions/%2F/"+u, T{"configure": "(", "write": ".*", "read": ".*"})
			s.HTTP("PUT", "/api/permissions/%2F/"+u, T{"configure": ".*", "write": ".*"})
		}},
		{Name: "K10/permissions of nobody", Run: func(s *S) {
			s.HTTP("PUT", "/api/permissions/%2F/"+s.Name("nobody"), T{"configure": ".*", "write": ".*", "read": ".*"})
		}},
		{Name: "K10,K6/permissions in no virtual host", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			s.HTTP("PUT", "/api/permissions/"+s.Name("nowhere")+"/"+u, T{"configure": ".*", "write": ".*", "read": ".*"})
		}},
	}
}

// neededPermissions covers compatibility row K11: additional permissions that some operations need.
func neededPermissions() []Scenario {
	return []Scenario{
		{Name: "K11,E20/a queue that is there needs no more for its dead-letter exchange", Run: func(s *S) {
			args := T{"x-dead-letter-exchange": "amq.fanout"}
			s.Connect().Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Durable: true, Arguments: args})
			u := s.User("u", "", ".*", "", "")
			s.Connect(As(u, "secret")).Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Durable: true, Arguments: args})
		}},
		{Name: "K11,J4/dead letters ask for no permission when they go", Run: func(s *S) {
			ch := s.Connect().Channel()
			dead := ch.Queue("dead", nil)
			q := ch.Queue("q", T{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
			s.Put(q, "1")
			ch.Await(q, 1, 0)
			u := s.User("u", "", "", "", "^q")
			reader := s.Connect(As(u, "secret")).Channel()
			reader.Reject(reader.Get(q).Tag(), false)
			ch.Await(dead, 1, 0)
		}},
		{Name: "K11,G9/CC asks for the exchange's permission alone", Run: func(s *S) {
			ch := s.Connect().Channel()
			a, b := ch.Queue("a", nil), ch.Queue("b", nil)
			u := s.User("u", "", "", `^amq\.default$`, "")
			writer := s.Connect(As(u, "secret")).Channel()
			writer.Confirm()
			writer.Publish("", a, P{Headers: T{"CC": []any{b}}}, "hello")
			writer.Confirms(1)
			ch.Await(b, 1, 0)
		}},
	}
}

// changedUsers covers compatibility rows K13 to K15: changes to users.
func changedUsers() []Scenario {
	return []Scenario{
		{Name: "K14/permission to publish is revoked", Run: func(s *S) {
			q := s.Connect().Channel().Queue("q", nil)
			u := s.User("u", "", "", ".*", "")
			c := s.Connect(As(u, "secret"))
			s.Permit(u, "/", "", "", "")
			ch := c.Channel()
			ch.Publish("", q, P{}, "hello")
			ch.Expect()
		}},
		{Name: "K14/permission to publish is revoked on a channel that has used it", Differs: "K14", Delta: `
			- c2.1 < confirms 2:ack
			+ c2.1 < channel.close 403 "ACCESS_REFUSED - write access to exchange 'amq.default' in vhost '/' refused for user 'u'" (60,40)`, Run: func(s *S) {
			q := s.Connect().Channel().Queue("q", nil)
			u := s.User("u", "", "", ".*", "")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish("", q, P{}, "hello")
			ch.Confirms(1)
			s.Permit(u, "/", "", "", "")
			ch.Publish("", q, P{}, "hello")
			ch.Confirms(1)
		}},
		{Name: "K14/a permission that is granted works at once", Run: func(s *S) {
			q := s.Connect().Channel().Queue("q", nil)
			u := s.User("u", "", "", "", "")
			c := s.Connect(As(u, "secret"))
			c.Channel().Get(q)
			s.Permit(u, "/", "", "", ".*")
			c.Channel().Get(q)
		}},
		{Name: "K13,G8/tags of an impersonator", Kinds: Everywhere(), Run: func(s *S) {
			q := s.Connect().Channel().Queue("q", nil)
			for _, tags := range []string{"administrator", "monitoring,impersonator", "management"} {
				u := s.User("u-"+tags[:3], tags, ".*", ".*", ".*")
				ch := s.Connect(As(u, "secret")).Channel()
				ch.Confirm()
				ch.Publish("", q, P{UserID: "guest"}, "hello")
				ch.Expect()
			}
		}},
		{Name: "K13/tags are told as they were set", Run: func(s *S) {
			u := s.User("u", "monitoring,policymaker", ".*", ".*", ".*")
			s.Record("%v", s.HTTP("GET", "/api/users/"+u, nil).Field("tags"))
			s.HTTP("PUT", "/api/users/"+u, T{"password": "secret", "tags": "some,of,ours"})
			s.Record("%v", s.HTTP("GET", "/api/users/"+u, nil).Field("tags"))
		}},
		{Name: "K13/a user without a tag may use AMQP", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			s.Connect(As(u, "secret")).Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Exclusive: true})
		}},
		{Name: "K15,B5/a password is changed", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			s.HTTP("PUT", "/api/users/"+u, T{"password": "another", "tags": ""})
			s.Connect(As(u, "another"))
			s.Connect(As(u, "secret"))
		}},
		{Name: "K15/a hash of SHA-256", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			// This is the hash of "test12" with the salt 908DC60A, from RabbitMQ's documentation.
			s.HTTP("PUT", "/api/users/"+u, T{"password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR", "tags": ""})
			s.Connect(As(u, "test12"))
			s.Connect(As(u, "secret"))
		}},
		{Name: "K15,B5/a user without a password cannot log in", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			s.HTTP("PUT", "/api/users/"+u, T{"password_hash": "", "tags": ""})
			s.Connect(As(u, ""))
		}},
		{Name: "K15/a user needs a password or a hash", Run: func(s *S) {
			s.HTTP("PUT", "/api/users/"+s.Name("u"), T{"tags": ""})
		}},
		{Name: "B20,K10/a user that is deleted", Run: func(s *S) {
			u, name := s.User("u", "", ".*", ".*", ".*"), s.Name("client")
			c := s.Connect(As(u, "secret"), Property("connection_name", name))
			s.Eventually("it is listed", func() bool { return connectionOf(s, name) != "" }) // deleting the user closes the connection only if RabbitMQ already lists that connection
			s.HTTP("DELETE", "/api/users/"+u, nil)
			c.Within(8 * time.Second)
			s.Connect(As(u, "secret"))
		}},
	}
}

// accessSource cites the RabbitMQ 4.x source code that names the missing permission in ACCESS_REFUSED errors.
const accessSource = "rabbit_access_control.erl, check_resource_access/4 and check_topic_access/4 (main 5b09e55)"

// accesses rewrites an ACCESS_REFUSED error from RabbitMQ 3.10 to the 4.x form, which names the missing permission. It infers the
// permission from the AMQP method and, for a binding, from whether access to the queue or to the exchange was denied.
func accesses(line string) string {
	before, after, ok := strings.Cut(line, "ACCESS_REFUSED - access to ")
	if !ok {
		return line
	}
	access := map[string]string{
		"(40,10)": "configure", "(40,20)": "configure", "(50,10)": "configure", "(50,40)": "configure",
		"(60,40)": "write", "(50,30)": "read", "(60,20)": "read", "(60,70)": "read",
	}[line[strings.LastIndex(line, "("):]]
	switch {
	case access == "" && strings.HasPrefix(after, "queue"):
		access = "write"
	case access == "":
		access = "read"
	}
	return before + "ACCESS_REFUSED - " + access + " access to " + after
}

// status sends an HTTP request and records only the status code, because Warren's and RabbitMQ's error texts differ.
func status(s *S, method, path string, body any) {
	var r Reply
	s.Silently(func() { r = s.HTTP(method, path, body) })
	s.Record("%s %s -> %d", method, path, r.Status)
}

// anyPermission cites the source of 4.x's permission check for passive declares.
const anyPermission = "rabbit_channel.erl, check_any_resource_access_permitted/3 (main 5b09e55)"

// passiveDeclares covers compatibility rows D5 and E10: a passive declare needs any one of the configure, write and read permissions.
func passiveDeclares() (list []Scenario) {
	for _, c := range []struct{ what, configure, write, read string }{
		{"configure", ".*", "", ""}, {"write", "", ".*", ""}, {"read", "", "", ".*"}, {"no", "", "", ""},
	} {
		sc := Scenario{Name: fmt.Sprintf("D5,E10,K11/passive declares with %s permission", c.what), Run: func(s *S) {
			ch := s.Connect().Channel()
			q, x := ch.Queue("q", nil), ch.Exchange("x", "direct", nil)
			u := s.Connect(As(s.User("u", "", c.configure, c.write, c.read), "secret"))
			u.Channel().Do(&wire.QueueDeclare{Queue: q, Passive: true})
			u.Channel().Do(&wire.ExchangeDeclare{Exchange: x, Passive: true})
			u.Channel().Do(&wire.QueueDeclare{Queue: s.Name("nobody"), Passive: true})
			u.Channel().Do(&wire.ExchangeDeclare{Exchange: s.Name("nobody"), Passive: true})
		}}
		if c.what == "no" {
			sc.Source, sc.Delta = anyPermission, `
			- c2.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
			+ c2.1 < channel.close 403 "ACCESS_REFUSED - configure access to queue 'q' in vhost '/' refused for user 'u'" (50,10)
			- c2.2 < exchange.declare-ok
			+ c2.2 < channel.close 403 "ACCESS_REFUSED - configure access to exchange 'x' in vhost '/' refused for user 'u'" (40,10)
			- c2.3 < channel.close 404 "NOT_FOUND - no queue 'nobody' in vhost '/'" (50,10)
			+ c2.3 < channel.close 403 "ACCESS_REFUSED - configure access to queue 'nobody' in vhost '/' refused for user 'u'" (50,10)
			- c2.4 < channel.close 404 "NOT_FOUND - no exchange 'nobody' in vhost '/'" (40,10)
			+ c2.4 < channel.close 403 "ACCESS_REFUSED - configure access to exchange 'nobody' in vhost '/' refused for user 'u'" (40,10)`
		}
		list = append(list, sc)
	}
	return list
}

// topicPermissions covers compatibility row K12.
func topicPermissions() []Scenario {
	permit := func(s *S, user, exchange, write, read string) {
		s.HTTP("PUT", "/api/topic-permissions/%2F/"+user, T{"exchange": exchange, "write": write, "read": read})
	}
	return []Scenario{
		{Name: "K12/publishing to a topic", Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, `^a\.`, ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(x, "a.b", P{}, "hello")
			ch.Confirms(1)
			ch.Publish(x, "b.a", P{}, "hello")
			ch.Expect()
		}},
		{Name: "K12/binding to a topic", Run: func(s *S) {
			ch := s.Connect().Channel()
			x, q := ch.Exchange("x", "topic", nil), ch.Queue("q", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, ".*", `^a\.`)
			c := s.Connect(As(u, "secret"))
			c.Channel().Bind(q, x, "a.*", nil)
			c.Channel().Bind(q, x, "#", nil)
			c.Channel().Do(&wire.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "#"})
		}},
		{Name: "K12,D11/binding an exchange to a topic", Run: func(s *S) {
			ch := s.Connect().Channel()
			x, y := ch.Exchange("x", "topic", nil), ch.Exchange("y", "fanout", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, ".*", `^a\.`)
			c := s.Connect(As(u, "secret"))
			c.Channel().Do(&wire.ExchangeBind{Source: x, Destination: y, RoutingKey: "a.b"})
			c.Channel().Do(&wire.ExchangeBind{Source: x, Destination: y, RoutingKey: "b"})
		}},
		{Name: "K12/variables", Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, `^{username}\.{vhost}\.`, ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(x, u+"./.news", P{}, "hello")
			ch.Confirms(1)
			ch.Publish(x, "guest./.news", P{}, "hello")
			ch.Expect()
		}},
		{Name: "K12/CC is looked at", Source: "rabbit_channel.erl, check_write_permitted_on_topics/4 (main 5b09e55)", Delta: `
			- c2.1 < basic.ack delivery-tag=1
			+ c2.1 < channel.close 403 "ACCESS_REFUSED - write access to topic 'b' in exchange 'x' in vhost '/' refused for user 'u'" (60,40)`, Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, `^a`, ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(x, "a", P{Headers: T{"CC": []any{"b"}}}, "hello")
			ch.Expect()
		}},
		{Name: "K12/only where they are defined", Run: func(s *S) {
			ch := s.Connect().Channel()
			x, y := ch.Exchange("x", "topic", nil), ch.Exchange("y", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, "^nothing$", ".*")
			ch = s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(y, "any", P{}, "hello")
			ch.Confirms(1)
		}},
		{Name: "K12/only of topic exchanges", Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "direct", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, "^nothing$", "^nothing$")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(x, "any", P{}, "hello")
			ch.Confirms(1)
		}},
		{Name: "K12/beside the exchange's own permission", Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", "", ".*")
			permit(s, u, x, ".*", ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Publish(x, "a", P{}, "hello")
			ch.Expect()
		}},
		{Name: "K12,K14/topic permissions are cleared", Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, "^nothing$", ".*")
			c := s.Connect(As(u, "secret"))
			ch := c.Channel()
			ch.Publish(x, "a", P{}, "hello")
			ch.Expect()
			s.HTTP("DELETE", "/api/topic-permissions/%2F/"+u, nil)
			ch = c.Channel()
			ch.Confirm()
			ch.Publish(x, "a", P{}, "hello")
			ch.Confirms(1)
		}},
		{Name: "K12,K14/topic permissions are narrowed on a channel that has used them", Differs: "K14", Delta: `
			- c2.1 < confirms 2:ack
			+ c2.1 < channel.close 403 "ACCESS_REFUSED - write access to topic 'a.b' in exchange 'x' in vhost '/' refused for user 'u'" (60,40)`, Run: func(s *S) {
			x := s.Connect().Channel().Exchange("x", "topic", nil)
			u := s.User("u", "", ".*", ".*", ".*")
			permit(s, u, x, `^a\.`, ".*")
			ch := s.Connect(As(u, "secret")).Channel()
			ch.Confirm()
			ch.Publish(x, "a.b", P{}, "hello")
			ch.Confirms(1)
			permit(s, u, x, `^b\.`, ".*")
			ch.Publish(x, "a.b", P{}, "hello")
			ch.Confirms(1)
		}},
		{Name: "K12/an expression that is none", Run: func(s *S) {
			u := s.User("u", "", ".*", ".*", ".*")
			status(s, "PUT", "/api/topic-permissions/%2F/"+u, T{"exchange": "amq.topic", "write": "(", "read": ".*"})
		}},
	}
}

//go:build system

package stomp

import (
	"bufio"
	"encoding/json"
	"io"
	"net/url"
	"strings"
)

const errorHeaders = "ERROR|content-type:text/plain|message:"

// warrenError returns the transcript lines for an ERROR frame that closes connection "a".
func warrenError(message, body string) string {
	return "a < " + errorHeaders + message + "|version:1.0,1.1,1.2||" + body + "\n"
}

func connectionScenarios() []scenario {
	return []scenario{
		{name: "the highest common version is chosen", run: func(s *script) {
			for _, f := range []string{"CONNECT", "CONNECT|accept-version:1.0,1.1", "STOMP|accept-version:1.2,1.0,2.0|host:/", "CONNECT|login:guest|passcode:guest"} {
				a := s.dial("a")
				a.send(f)
				a.read(1)
			}
			s.dial("a").fail("CONNECT|accept-version:2.0")
		}},
		{name: "heartbeats are swapped and rounded down to seconds", run: func(s *script) {
			for _, pair := range []string{"0,0", "10500,1", "0,2999"} {
				a := s.dial("a")
				a.send("CONNECT|accept-version:1.2|heart-beat:" + pair)
				a.read(1)
			}
			a := s.dial("a")
			a.send("CONNECT|accept-version:1.1|heart-beat:0,1000")
			in, next := bufio.NewReader(a.client.Conn), make([]byte, 2)
			_, err := in.ReadString(0)
			s.Check(err)
			_, err = io.ReadFull(in, next)
			s.Check(err)
			s.Notef("after the NUL of CONNECTED: %s", next)
		}},
		{name: "a silent client is disconnected", run: func(s *script) {
			s.connect("a", "heart-beat:1000,0").end("")
		}, differences: []difference{{
			"ERROR names the cause", "a is closed\n",
			warrenError("Heartbeat timeout", `The client has sent nothing for 2.5s. Send heartbeats as negotiated in CONNECT.\n`) + "a is closed\n",
		}}},
		{name: "a wrong password is refused", run: func(s *script) {
			s.User("$u", ".*", ".*", ".*")
			s.dial("a").fail("CONNECT|login:$u|passcode:wrong")
		}},
		{name: "a login needs its passcode", run: func(s *script) {
			s.User("$u", ".*", ".*", ".*")
			s.Change("PUT", "users/$u", `{"password":"guest","tags":""}`)
			a := s.dial("a")
			a.send("CONNECT|login:$u")
			a.read(1)
		}, differences: []difference{{
			"the default password is not tried on other accounts", "a < CONNECTED|heart-beat:0,0|server:RabbitMQ/*|session:session-*|version:1.0||\n",
			warrenError("Bad CONNECT", "Access refused for user '$u'"),
		}}},
		{name: "the vhost must exist and be permitted", run: func(s *script) {
			s.User("$u", ".*", ".*", ".*")
			s.Change("PUT", "vhosts/$v", "{}")
			s.dial("a").fail("CONNECT|host:$missing")
			s.dial("a").fail("CONNECT|host:$v|login:$u|passcode:secret")
			s.Change("PUT", "permissions/$v/$u", `{"configure":".*","write":".*","read":".*"}`)
			s.connect("a", "host:$v", "login:$u", "passcode:secret").fail("SUBSCRIBE|id:1|destination:/amq/queue/q")
		}},
		{name: "commands need a login and must be known", run: func(s *script) {
			s.dial("a").fail("SEND|destination:/queue/$q")
			s.refused("HELLO", "send|destination:/queue/$q")
		}},
		{name: "DISCONNECT is answered and closes", run: func(s *script) {
			s.connect("a").fail("DISCONNECT")
		}},
		{name: "framing", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q")
			a.raw("\n\r\n\x00SEND\r\ndestination:/queue/$q\r\nh:first\r\nh:second\r\n\r\ncrlf\x00\n\n")
			a.send(`SEND|destination:/queue/$q|a\cb:\n\r\c\\|plain: x:y |empty:`)
			a.send("SEND|destination:/queue/$q|content-length:3||a\x00b")
			a.read(3)
			a.do("BEGIN|transaction:t|content-length:99")
		}},
		{name: "STOMP 1.0 trims values and has no escape sequences", run: func(s *script) {
			a, b := s.connect("a", "accept-version:1.0"), s.connect("b")
			a.do("SUBSCRIBE|destination: /queue/$q")
			a.send("SEND|destination:  /queue/$q|h:  x |url:http://h")
			a.read(1)
			b.do("SUBSCRIBE|id:1|destination:/queue/$r")
			a.send(`SEND|destination:/queue/$r|path:a\c`)
			b.read(1)
			a.do("UNSUBSCRIBE|destination:/queue/$q")
		}, differences: []difference{
			{"STOMP 1.0 has no escape sequences", `url:http\c//h`, "url:http://h"},
			{"STOMP 1.0 has no escape sequences", `path:a\c|redelivered`, `path:a\\c|redelivered`},
		}},
		{name: "unparsable and oversized frames close the connection", run: func(s *script) {
			s.refused("SEND|no colon", `SEND|h:\t`)
			a := s.connect("a")
			a.client.Write("SEND", make([]byte, 5<<20), "destination:/queue/"+s.Expand("$q"), "receipt:r")
			go a.client.Flush() // ignore the error: the server may close the connection in mid-frame
			f, err := a.response()
			s.Notef("a frame of 5 MiB is refused: %t", err != nil || f.Command == "ERROR")
		}, differences: []difference{
			{"ERROR names the cause", "no colon\n", "no colon\n" + warrenError("Malformed frame", `the header "no colon" has no colon`)},
			{"ERROR names the cause", `h:\t` + "\n", `h:\t` + "\n" + warrenError("Malformed frame", `header 2 has an undefined escape sequence; use only \n, \r, \c and \\`)},
		}},
		{name: "permissions are those of the AMQP methods", run: func(s *script) {
			s.User("$none", "^x", "^x", "^x")
			s.User("$topic", ".*", ".*", ".*")
			s.Change("PUT", "topic-permissions/%2F/$topic", `{"exchange":"amq.topic","write":"^$ok","read":"^$ok"}`)
			s.connect("a").do("SEND|destination:/queue/$q")
			for _, f := range []string{
				"SEND|destination:/queue/$new", "SEND|destination:/amq/queue/$q", "SEND|destination:/topic/$k",
				"SUBSCRIBE|id:1|destination:/amq/queue/$q", "SUBSCRIBE|id:1|destination:/topic/$k",
			} {
				s.connect("a", "login:$none", "passcode:secret").fail(f)
			}
			for _, command := range []string{"SEND", "SUBSCRIBE"} {
				a := s.connect("a", "login:$topic", "passcode:secret")
				a.do(command + "|destination:/topic/$ok")
				a.fail(command + "|destination:/topic/$other")
			}
		}, differences: []difference{
			{"every refusal has the same form", "||read access to topic", "||ACCESS_REFUSED - read access to topic"},
		}},
		{name: "the HTTP API lists and closes a connection", run: func(s *script) {
			s.User("$u", ".*", ".*", ".*")
			a := s.connect("a", "login:$u", "passcode:secret", "accept-version:1.1")
			var list []struct {
				Name, User, Protocol string
				Channels             int
				ClientProperties     map[string]any `json:"client_properties"`
			}
			s.Await("the connection is listed", func() bool {
				_, body := s.API("GET", "connections", "")
				list = nil
				s.Check(json.Unmarshal(body, &list))
				for i, c := range list {
					if strings.HasPrefix(c.User, s.Prefix) && c.Channels > 0 {
						list = list[i:]
						return true
					}
				}
				return false
			})
			s.Notef("protocol=%s channels=%d client_properties=%v", list[0].Protocol, list[0].Channels, list[0].ClientProperties)
			s.Change("DELETE", "connections/"+url.PathEscape(list[0].Name), "")
			a.end("")
		}, differences: []difference{{
			"RabbitMQ sets this property too, but its HTTP API does not show it", "client_properties=map[]", "client_properties=map[product:STOMP client]",
		}, {
			"the reason is not an Erlang term",
			warrenError("AMQP channel died", `Reason: {shutdown,\n            {connection_closing,\n                {server_initiated_close,320,"Closed via management plugin"}}}`),
			warrenError("connection_forced", "CONNECTION_FORCED - Closed via management plugin"),
		}}},
	}
}

//go:build system

package mqtt

import (
	"encoding/json"
	"net/url"
)

func connectionScenarios() []scenario {
	return []scenario{
		{name: "a client connects, pings and disconnects", versions: allVersions, steps: `
			a CONNECT user=guest pass=guest
			a PINGREQ
			a DISCONNECT`},
		{name: "CONNACK announces the limits", steps: `
			a CONNECT all
			b CONNECT all id=- expiry=100000
			c CONNECT all expiry=4294967295`},
		{name: "an empty client ID needs a clean session before 5.0", versions: allVersions, steps: `
			a CONNECT id=-
			b CONNECT id=- keep expiry=1`},
		{name: "client IDs may be long and contain any text", versions: allVersions, steps: `
			a CONNECT id=~{100}/é.#+%20*
			a SUBSCRIBE ~/t q1
			a PUBLISH ~/t m q1
			a read 1`},
		{name: "an unknown protocol level is refused", steps: `
			a dial v=3.1.1
			a raw 100d 00044d515454 06 02 0000 000161 probe`},
		{name: "an authentication method is refused", steps: `
			a CONNECT auth=SCRAM-SHA-1 auth-data=x`},
		{name: "the newest connection with a client ID wins", versions: allVersions, steps: `
			a CONNECT
			b CONNECT id=~a
			a closed
			c CONNECT id=~a keep
			b closed
			d CONNECT id=~a keep
			c closed
			e CONNECT id=~a
			d closed
			e PINGREQ`},
		{name: "a silent client is disconnected and its will is sent", versions: oldAndNew, steps: `
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT keepalive=1 will ~/will gone q1
			a closed
			w read 1`},
		{name: "CONNECT is limited to 64 KiB", versions: oldAndNew, steps: `
			a CONNECT will ~/will {60000}
			a DISCONNECT
			b CONNECT u:k={6000} will ~/will {65530}`},
		{name: "a packet above 16 MiB is refused", versions: oldAndNew, steps: `
			a CONNECT
			a raw 30 81808008 000161 probe`},
		{name: "the API shows and closes a connection", versions: allVersions, steps: `
			a CONNECT keepalive=100 u:k=v`, run: func(s *script) {
			s.Change("DELETE", "connections/"+url.PathEscape(s.connection("~a")), "")
			s.play("a closed")
		}},
	}
}

// connection records a client's entry in the HTTP API's connection list. It returns the connection's name.
func (s *script) connection(clientID string) string {
	var listed []struct {
		Name, Protocol, User, VHost string
		Timeout, Channels           int
		Properties                  map[string]any `json:"client_properties"`
	}
	s.Await("connection "+clientID+" is listed", func() bool {
		_, body := s.API("GET", "connections", "")
		listed = nil
		s.Check(json.Unmarshal(body, &listed))
		for len(listed) > 0 && listed[0].Properties["client_id"] != s.Expand(clientID) {
			listed = listed[1:]
		}
		return len(listed) > 0
	})
	c := listed[0]
	s.Notef("protocol=%s user=%s vhost=%s channels=%d properties=%v", c.Protocol, c.User, c.VHost, c.Channels, c.Properties)
	return c.Name
}

package listener

import (
	"strings"
	"testing"
)

func TestAllowedOriginsOnDedicatedAndSharedPorts(t *testing.T) {
	const no, yes, remote = originRefused, originAllowed, originNotLoopback
	for _, tt := range []struct {
		list, origin, host string
		dedicated, shared  originAccess
	}{
		{"", "", "mq:15672", yes, yes},
		{"", "https://other.example", "localhost:15672", yes, no},
		{"", "null", "localhost:15672", yes, no},
		{"", "null", "", yes, no},
		{"", "http://localhost:3000", "mq:15672", yes, yes},
		{"", "http://[::1]:3000", "mq:15672", yes, yes},
		{"", "http://localhost.other.example", "localhost:15672", yes, no},
		{"", "http://192.0.2.1:15672", "192.0.2.1:15672", yes, yes},
		{"", "http://mq:15672", "mq:15672", yes, remote},
		{"", "http://mq:8080", "mq:15672", yes, no},
		{"http://mq:15672", "http://mq:15672", "mq:15672", yes, yes},
		{"https://app.example", "", "mq", yes, yes},
		{"https://App.example", "https://app.example", "mq", yes, yes},
		{"https://app.example", "http://app.example", "mq", no, no},
		{"https://app.example", "https://app.example:8443", "mq", no, no},
		{"https://app.example", "http://localhost", "mq", no, yes},
		{"https://app.example:*", "https://app.example:8443", "mq", yes, yes},
		{"https://app.example:*", "https://app.example", "mq", yes, yes},
		{"https://app.example:*", "https://app.example1", "mq", no, no},
		{"https://app.example:*", "https://app.example.org:1", "mq", no, no},
		{"http://[::2]:*", "http://[::2]:1", "mq", yes, yes},
		{"null", "null", "mq", yes, yes},
		{"*", "https://other.example", "mq", yes, yes},
	} {
		list := strings.Fields(tt.list)
		if err := (WebSocketOptions{Origins: list}).Validate(); err != nil {
			t.Error(err)
		}
		if dedicated, shared := checkOrigin(list, tt.origin, tt.host, false), checkOrigin(list, tt.origin, tt.host, true); dedicated != tt.dedicated || shared != tt.shared {
			t.Errorf("%+v: got %d on a dedicated port and %d on a shared port", tt, dedicated, shared)
		}
	}
}

func TestOriginsThatCannotMatchAreRejected(t *testing.T) {
	for _, origin := range []string{"", "app.example", "https://app.example/", "https://*.example", "https://app.example:443", "http://a:1:*", "*:*", "https://u@app.example"} {
		err := WebSocketOptions{Origins: []string{origin}, OriginsSetting: "allow_origins"}.Validate()
		if err == nil || !strings.HasPrefix(err.Error(), "allow_origins: ") {
			t.Errorf("%q: %v", origin, err)
		}
	}
}

package stomp

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/wire"
)

// The expected queue names are the ones that RabbitMQ 4.2.5 generates, as verified by test/compat/stomp.
func TestSubscriptionQueueName(t *testing.T) {
	for key, want := range map[string]string{"durable.é": "stomp-subscription-6tlA2CdKnBG19k_LR_mP0Q", "": "stomp-subscription-oI9UkGr9foM-KkSc5IjWJg"} {
		if got := subscriptionQueueName(key, "d"); got != want {
			t.Errorf("subscriptionQueueName(%q, d) = %s, want %s", key, got, want)
		}
	}
}

func TestParseDestination(t *testing.T) {
	for text, want := range map[string]destination{
		"q":                 {kindQueue, "", "q"},
		"/queue/a%2Fb":      {kindQueue, "", "a/b"},
		"/amq/queue/q":      {kindAMQQueue, "", "q"},
		"/reply-queue/a/b":  {kindReplyQueue, "", "a/b"},
		"/topic/a.*":        {kindTopic, "top%2Fics", "a.*"},
		"/exchange/x%2F/k":  {kindExchange, "x/", "k"},
		"/exchange/x":       {kindExchange, "x", ""},
		"/temp-queue/t%2Fu": {kindTempQueue, "", "t/u"},
	} {
		if got, err := parseDestination(text, "top%2Fics"); got != want || err != nil {
			t.Errorf("parseDestination(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	if _, err := parseDestination("/queue/"+strings.Repeat("x", 256), ""); err == nil {
		t.Error("a queue name of 256 bytes was accepted")
	}
}

func TestParseMessageID(t *testing.T) {
	name, session, tag, ok := parseMessageID([]byte("T_a@@b@@@session-x@@12"))
	if string(name) != "T_a@@b@" || string(session) != "session-x" || tag != 12 || !ok {
		t.Errorf("got %q, %q, %d, %t", name, session, tag, ok)
	}
	for _, id := range []string{"", "@@", "@@@", "a@@1", "a@@b@@", "a@@b@@-1"} {
		if _, _, _, ok := parseMessageID([]byte(id)); ok {
			t.Errorf("%q was accepted", id)
		}
	}
}

const typicalSend = "SEND\ndestination:/queue/q\ncontent-type:text/plain\npersistent:true\npriority:1\ntimestamp:2\nreply-to:r\nk:v\n\n\x00"

func decode(text []byte) (*frame.Frame, error) {
	r := frame.NewReader(bytes.NewReader(text), 1<<20)
	r.Version = frame.V12
	return r.Next()
}

func TestConversionAllocatesNothing(t *testing.T) {
	f, err := decode([]byte(typicalSend))
	var properties, headers []byte
	if n := testing.AllocsPerRun(100, func() {
		if err == nil {
			properties, err = appendProperties(properties[:0], f, "")
		}
		if err == nil {
			headers, err = appendPropertyHeaders(headers[:0], frame.V12, properties)
		}
	}); n != 0 || err != nil {
		t.Errorf("%v allocations, error %v", n, err)
	}
}

// FuzzSendHeaders checks that arbitrary SEND headers either are rejected or convert to valid properties.
func FuzzSendHeaders(f *testing.F) {
	f.Add([]byte(typicalSend))
	f.Add([]byte("SEND\n" + strings.Repeat("n", 256) + ":v\n:\n\n\x00"))
	f.Add([]byte("SEND\ntype:" + strings.Repeat("v", 256) + "\n\n\x00"))
	f.Fuzz(func(t *testing.T, text []byte) {
		send, err := decode(text)
		if err != nil {
			return
		}
		if properties, err := appendProperties(nil, send, ""); err == nil {
			if _, err := wire.ViewProperties(properties); err != nil {
				t.Fatalf("%q became invalid properties: %v", text, err)
			}
		}
	})
}

// FuzzMessageHeaders checks that message properties cannot corrupt a MESSAGE frame or spoof a server header.
func FuzzMessageHeaders(f *testing.F) {
	seed, err := wire.Properties{ReplyTo: strings.Repeat("r", 255), AppID: "a\x00", Headers: wire.Table{
		"a": "\nack:1\n\n", "ack": "1", "b\nack": true, "x": []byte{0xff}, "t": wire.Table{"f": 0.5, "a": []any{nil}},
	}}.Append(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed, uint8(frame.V10))
	f.Add(seed, uint8(frame.V12))
	f.Fuzz(func(t *testing.T, properties []byte, version uint8) {
		headers, err := appendPropertyHeaders(nil, frame.Version(version%3), properties)
		if err != nil {
			return
		}
		for line := range bytes.Lines(headers) {
			if name, _, ok := bytes.Cut(line, []byte(":")); !ok || bytes.ContainsAny(line, "\x00\r") || (isServerHeader(name) && string(name) != "user-id") {
				t.Fatalf("% x became the line %q", properties, line)
			}
		}
	})
}

package stomp

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

func TestGroupKeyHeaderBecomesAQueueArgumentUnlessItHoldsAPerMessageKey(t *testing.T) {
	for _, c := range []struct {
		command, value string
		argument       bool
	}{{"SUBSCRIBE", "header:customer", true}, {"SUBSCRIBE", "invalid", true}, {"SEND", "routing-key", true}, {"SEND", "customer-1", false}} {
		f := &frame.Frame{Command: []byte(c.command), Headers: []frame.Header{{Name: []byte("x-group-key"), Value: []byte(c.value)}}}
		spec, err := parseQueueSpec(f, kindQueue)
		if got := spec.Arguments["x-group-key"] == c.value; err != nil || got != c.argument {
			t.Errorf("%s with %s: arguments %v, error %v", c.command, c.value, spec.Arguments, err)
		}
	}
}
